/** Registers the resource-specific registry hooks. */
import type { Clock } from '../../platform/clock.ts'
import type { Random } from '../../platform/random.ts'
import type { ObjectStorage } from '../storage/object-storage.ts'
import type { ResourceHook, ResourceHooks } from './hooks.ts'
import { definitionHook } from '../custom-resources/definition-hook.ts'
import { certificateSigningRequestHook } from './csr-hook.ts'
import { namespaceHook } from './namespace-hook.ts'
import { persistentVolumeHook } from './persistent-volume-hook.ts'
import { podHook } from './pod-hook.ts'
import { resourceSliceHook } from './resource-slice-hook.ts'
import { serviceHook } from './service-hook.ts'

export interface HookParts {
  readonly storage: ObjectStorage
  readonly clock: Clock
  readonly random: Random
  readonly serviceCidr: string
  readonly nodePortRange?: { readonly min: number; readonly max: number } | undefined
}

export function createHooks(parts: HookParts): ResourceHooks {
  return new Map<string, ResourceHook>([
    ['certificatesigningrequests.certificates.k8s.io', certificateSigningRequestHook(parts)],
    ['customresourcedefinitions.apiextensions.k8s.io', definitionHook(parts.clock)],
    ['namespaces', namespaceHook()],
    ['persistentvolumes', persistentVolumeHook(parts.clock)],
    ['pods', podHook(parts.clock)],
    ['resourceslices.resource.k8s.io', resourceSliceHook(parts.clock)],
    ['services', serviceHook(parts)],
  ])
}
