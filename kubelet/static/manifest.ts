/** Parses a static pod manifest, applying the API's defaults and validation. Pure. */
import { pods } from '../../lib/api/core/pod.ts'
import type { Features } from '../../lib/api/features.ts'
import { refusingErrors } from '../../lib/api/leniency.ts'
import { asKind } from '../../lib/api/meta/as-kind.ts'
import { decode, yamlMediaType } from '../../lib/api/meta/codec.ts'
import { invalidValue, required } from '../../lib/api/meta/field-error.ts'
import { nameProblems } from '../../lib/api/meta/names.ts'
import { invalid } from '../../lib/api/meta/status.ts'
import type { Crypto } from '../../lib/platform/crypto.ts'
import type { KubeletPod } from '../pods/pod.ts'
import { localPodOf, type PodOrigin } from './local-pod.ts'

/**
 * Accepts YAML or JSON, and appends the node's name to the pod's. @throws ApiError naming the invalid field
 */
export function parseStaticPod(
  crypto: Pick<Crypto, 'digest'>,
  text: string,
  origin: PodOrigin,
  features: Features,
): { readonly pod: KubeletPod; readonly warnings: readonly string[] } {
  const { object, ...decoded } = decode(new TextEncoder().encode(text), yamlMediaType, pods, 'Warn')
  const warnings = [...decoded.warnings]
  const { metadata, spec } = pods.setDefaults(asKind('Pod', object))
  const name = `${metadata.name ?? ''}-${origin.nodeName}`
  const namespace = metadata.namespace || 'default'
  if (spec === undefined) throw invalid(pods, name, [required('spec')])
  const pod = localPodOf(crypto, { metadata: { ...metadata, name, namespace }, spec }, origin)
  const errors = [
    ...nameProblems('subdomain', name).map((problem) => invalidValue('metadata.name', name, problem)),
    ...nameProblems('label', namespace).map((problem) =>
      invalidValue('metadata.namespace', namespace, problem),
    ),
    ...refusingErrors(features, { kind: pods, warnings }, (release) => pods.validate(pod, release)),
  ]
  if (errors.length > 0) throw invalid(pods, name, errors)
  return { pod, warnings }
}
