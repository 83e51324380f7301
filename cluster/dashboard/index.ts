/** The dashboard's entry point, used by the supervisor. */
export type { Observer } from './feed.ts'
export { ObjectWatch } from './object-watch.ts'
export type * from './protocol.ts'
export { createDashboard, type Dashboard, type Subject } from './server.ts'
export { leaderTerm, describeChanges } from './story.ts'
