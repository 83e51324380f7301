/** The powers that a kubelet is built from. */
import type { Platform } from '../platform/platform.ts'

export type KubeletPlatform = Pick<
  Platform,
  'clock' | 'random' | 'crypto' | 'files' | 'network' | 'log' | 'metrics' | 'fatal'
>
