/** The powers that a kubelet is built from. */
import type { Powers } from '../platform/powers.ts'

export type KubeletPowers = Pick<
  Powers,
  'clock' | 'random' | 'crypto' | 'files' | 'network' | 'log' | 'metrics' | 'fatal'
>
