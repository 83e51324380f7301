/** The programs whose power is cut. */
import { backendWorkload } from './backend-workload.ts'
import { membersWorkload } from './members-workload.ts'
import type { PowerCutWorkload } from './workload.ts'

export const powerCutWorkloads = {
  backend: backendWorkload,
  'one member': membersWorkload(1),
  'three members': membersWorkload(3),
} as const satisfies Record<string, PowerCutWorkload>

export type WorkloadName = keyof typeof powerCutWorkloads
