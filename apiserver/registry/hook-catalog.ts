/** Registers the resource-specific registry hooks. */
import type { Features } from '../../lib/api/features.ts'
import type { ResourceHook, ResourceHooks } from './hooks.ts'
import { definitionHook } from '../custom-resources/definition-hook.ts'
import { certificateSigningRequestHook } from './csr-hook.ts'
import { namespaceHook } from './namespace-hook.ts'
import { persistentVolumeHook } from './persistent-volume-hook.ts'
import { podHook } from './pod-hook.ts'
import { resourceSliceHook } from './resource-slice-hook.ts'
import { serviceHook, type ServiceHookParts } from './service-hook.ts'

export function createHooks(parts: ServiceHookParts & { readonly features: Features }): ResourceHooks {
  return new Map<string, ResourceHook>([
    ['certificatesigningrequests.certificates.k8s.io', certificateSigningRequestHook(parts)],
    ['customresourcedefinitions.apiextensions.k8s.io', definitionHook(parts)],
    ['namespaces', namespaceHook()],
    ['persistentvolumes', persistentVolumeHook(parts.clock)],
    ['pods', podHook(parts.clock)],
    ['resourceslices.resource.k8s.io', resourceSliceHook(parts.clock)],
    ['services', serviceHook(parts)],
  ])
}
