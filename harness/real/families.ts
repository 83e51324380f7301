/** The values of `--faults`. */
import type { FaultKind } from '../../lib/faults/fault.ts'

/** The kinds of fault in each family. A run is conclusive only if the first kind of each took effect. */
export const kindsOf = {
  kill: ['kill'],
  partition: ['partition', 'isolate', 'bridge', 'cut', 'ring'],
  pause: ['pause'],
  delay: ['delay'],
  clock: ['clock-jump', 'clock-drift'],
  'slow-disk': ['slow-disk'],
  'full-disk': ['full-disk'],
  'power-cut': ['power-cut'],
} as const satisfies Record<string, readonly FaultKind[]>

export type FaultFamily = keyof typeof kindsOf
export const faultFamilies = Object.keys(kindsOf) as readonly FaultFamily[] // unsafe: the keys of a literal

/** These families mount a disk for each member, so they run only if `--faults` names them. */
export const diskFamilies: readonly FaultFamily[] = ['full-disk', 'power-cut']
