/** The entry point for `skedia check`. */
export { portsPerMember, startOwnMembers } from './own-members.ts'
export { diskFamilies, type FaultFamily, faultFamilies } from './families.ts'
export { apiFamilies, timeMsMin } from './plan.ts'
export { type CheckPlan, runCheck } from './run-check.ts'
export { openRunningCluster } from './running-cluster.ts'
export type { CheckSubject } from './subject.ts'
export { type ReadMode, readModes } from '../history/history.ts'
