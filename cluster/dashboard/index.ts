/** The dashboard's entry point, used by the supervisor. */
export type { DashboardObserver } from './feed.ts'
export { DashboardWatch } from './object-watch.ts'
export type * from './protocol.ts'
export { createDashboard, type Dashboard, type DashboardSource } from './server.ts'
export { leaderTerm, describeFrameChanges } from './story.ts'
