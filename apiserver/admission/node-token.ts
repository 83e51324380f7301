/**
 * Restricts TokenRequests from kubelets. The token must be bound to a pod on that node, and its audience must
 * be used by one of the pod's volumes.
 * Source: k8s.io/kubernetes plugin/pkg/admission/noderestriction, with ServiceAccountNodeAudienceRestriction
 * (enabled since 1.33).
 */
import { persistentVolumeClaims } from '../../lib/api/core/persistent-volume-claim.ts'
import { persistentVolumes } from '../../lib/api/core/persistent-volume.ts'
import { pods } from '../../lib/api/core/pod.ts'
import { asKind } from '../../lib/api/meta/as-kind.ts'
import type { KubeObject } from '../../lib/api/kind.ts'
import type { Pod } from '../../lib/api/persisted.ts'
import { csiDrivers } from '../../lib/api/storage/csi-driver.ts'
import type { Volume } from '../../lib/api/types.ts'
import type { Authorizer } from '../authz/authorizer.ts'
import { claimNames } from '../authz/pod-references.ts'
import { lookUpObject, type Lookup } from './lookup.ts'
import type { Attributes } from './plugin.ts'

export interface NodeTokenParts extends Lookup {
  /** Can grant audiences that the pod does not use. */
  readonly authorizer: Authorizer
}

/** Returns the reason to reject the TokenRequest, if any. */
export async function tokenProblem(
  parts: NodeTokenParts,
  node: string,
  attributes: Attributes,
  request: KubeObject,
): Promise<string | undefined> {
  const { spec } = asKind('TokenRequest', request)
  const reference = spec?.boundObjectRef
  if (reference?.apiVersion !== 'v1' || reference.kind !== 'Pod' || !reference.name)
    return 'node requested token not bound to a pod'
  if (!reference.uid) return 'node requested token with a pod binding without a uid'
  const pod = await lookUpObject(parts, pods, attributes.namespace, reference.name)
  if (!pod) return `pod ${JSON.stringify(reference.name)} not found`
  if (reference.uid !== pod.metadata.uid)
    return `the UID in the bound object reference (${reference.uid}) does not match the UID in record. The object might have been deleted and then recreated`
  if (pod.spec.nodeName !== node) return 'node requested token bound to a pod scheduled on a different node'
  return await audienceProblem(parts, attributes, pod, spec?.audiences ?? [])
}

async function audienceProblem(
  parts: NodeTokenParts,
  attributes: Attributes,
  pod: Pod,
  audiences: readonly string[],
): Promise<string | undefined> {
  const [audience = '', ...more] = audiences
  if (more.length > 0) return 'node may only request 0 or 1 audiences'
  if (await usesAudience(parts, pod, audience)) return undefined
  const { user, namespace, name } = attributes
  const decision = await parts.authorizer.authorize({
    user,
    verb: 'request-serviceaccounts-token-audience',
    isResource: true,
    group: '',
    version: 'v1',
    resource: audience,
    subresource: '',
    namespace,
    name,
    path: '',
  })
  if (decision.allowed) return undefined
  return `${user.name} is not authorized to request tokens for audience ${JSON.stringify(audience)}`
}

/** Whether one of the pod's volumes, or its CSI driver, uses the audience. '' means the API server. */
async function usesAudience(parts: NodeTokenParts, pod: Pod, audience: string): Promise<boolean> {
  const volumes = pod.spec.volumes ?? []
  const isProjected = volumes
    .flatMap((volume) => volume.projected?.sources ?? [])
    .some(({ serviceAccountToken: token }) => token && (token.audience ?? '') === audience)
  if (isProjected) return true
  for (const volume of volumes) {
    const driver = await driverOf(parts, pod, volume)
    const found = driver && (await lookUpObject(parts, csiDrivers, '', driver))
    const wanted = found ? (found.spec.tokenRequests ?? []) : []
    if (wanted.some((token) => token.audience === audience)) return true
  }
  return false
}

/** Returns the CSI driver of an inline volume, or of the PersistentVolume bound to the volume's claim. */
async function driverOf(parts: Lookup, pod: Pod, volume: Volume): Promise<string | undefined> {
  if (volume.csi) return volume.csi.driver
  const { name, namespace } = pod.metadata
  const [claimName] = claimNames(name, { containers: [], volumes: [volume] })
  if (claimName === undefined) return undefined
  const claim = await lookUpObject(parts, persistentVolumeClaims, namespace, claimName)
  const volumeName = claim && claim.spec.volumeName
  const found = volumeName ? await lookUpObject(parts, persistentVolumes, '', volumeName) : undefined
  return found && found.spec.csi?.driver
}
