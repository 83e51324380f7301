/** The front door of the dashboard, for the supervisor. */
export type { Observer } from './feed.ts'
export { ObjectWatch } from './object-watch.ts'
export type * from './protocol.ts'
export { createDashboard, type Dashboard, type Subject } from './server.ts'
export { leaderTerm, tell } from './story.ts'
