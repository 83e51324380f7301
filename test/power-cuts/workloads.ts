/** The programs whose power is cut. */
import { backendWorkload } from './backend-workload.ts'
import { membersWorkload } from './members-workload.ts'
import type { Workload } from './workload.ts'

export const workloads = {
  backend: backendWorkload,
  'one member': membersWorkload(1),
  'three members': membersWorkload(3),
} as const satisfies Record<string, Workload>

export type WorkloadName = keyof typeof workloads
