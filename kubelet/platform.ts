/** The platform services that the kubelet uses. */
import type { Platform } from '../lib/platform/platform.ts'

export type KubeletPlatform = Pick<
  Platform,
  'clock' | 'random' | 'crypto' | 'files' | 'network' | 'log' | 'metrics' | 'fatal'
>
