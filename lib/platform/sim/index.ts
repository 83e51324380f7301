/** The entry point of the simulated platform. */
export { CrashPoints } from './crash-points.ts'
export { simTokenKey } from './crypto.ts'
export type { SimDisk } from './disk.ts'
export { simIdentity } from './network/identity.ts'
export { type SimMachine, type SimProcess, SimWorld } from './world.ts'
