/**
 * Which ServiceAccount tokens a node gets: those of its own pods, bound to them, for the audiences that their
 * volumes ask for.
 * Source: k8s.io/kubernetes plugin/pkg/admission/noderestriction, with ServiceAccountNodeAudienceRestriction
 * (on since 1.33).
 */
import { persistentVolumeClaims } from '../../api/core/persistent-volume-claim.ts'
import { persistentVolumes } from '../../api/core/persistent-volume.ts'
import { pods } from '../../api/core/pod.ts'
import { trusted } from '../../api/meta/json.ts'
import type { KubeObject } from '../../api/kind.ts'
import { csiDrivers } from '../../api/storage/csi-driver.ts'
import type { Pod, TokenRequestSpec, Volume } from '../../api/types.ts'
import type { Authorizer } from '../authz/authorizer.ts'
import { claimNames } from '../authz/pod-references.ts'
import { findObject, type Lookup } from './lookup.ts'
import type { Attributes } from './plugin.ts'

export interface NodeTokenParts extends Lookup {
  /** Says who may have tokens for audiences that no pod of theirs names. */
  readonly authorizer: Authorizer
}

/** Why a node does not get the token that `request` asks for, or undefined. */
export async function tokenProblem(
  parts: NodeTokenParts,
  node: string,
  attributes: Attributes,
  request: KubeObject,
): Promise<string | undefined> {
  const spec = trusted<TokenRequestSpec | undefined>(request['spec'])
  const reference = spec?.boundObjectRef
  if (reference?.apiVersion !== 'v1' || reference.kind !== 'Pod' || !reference.name)
    return 'node requested token not bound to a pod'
  if (!reference.uid) return 'node requested token with a pod binding without a uid'
  const pod = await findObject(parts, pods, attributes.namespace, reference.name)
  if (!pod) return `pod ${JSON.stringify(reference.name)} not found`
  if (reference.uid !== pod.metadata?.uid)
    return `the UID in the bound object reference (${reference.uid}) does not match the UID in record. The object might have been deleted and then recreated`
  if (pod.spec?.nodeName !== node) return 'node requested token bound to a pod scheduled on a different node'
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

/**
 * Whether a volume of the pod, or the driver behind it, asks for tokens of an audience ('': the API
 * server's).
 */
async function usesAudience(parts: NodeTokenParts, pod: Pod, audience: string): Promise<boolean> {
  const volumes = pod.spec?.volumes ?? []
  const isProjected = volumes
    .flatMap((volume) => volume.projected?.sources ?? [])
    .some(({ serviceAccountToken: token }) => token && (token.audience ?? '') === audience)
  if (isProjected) return true
  for (const volume of volumes) {
    const driver = await driverOf(parts, pod, volume)
    const found = driver && (await findObject(parts, csiDrivers, '', driver))
    const wanted = found ? (found.spec.tokenRequests ?? []) : []
    if (wanted.some((token) => token.audience === audience)) return true
  }
  return false
}

/**
 * The CSI driver that serves a volume: named by the pod, or by the PersistentVolume that its claim is bound
 * to.
 */
async function driverOf(parts: Lookup, pod: Pod, volume: Volume): Promise<string | undefined> {
  if (volume.csi) return volume.csi.driver
  const { name = '', namespace = '' } = pod.metadata ?? {}
  const [claimName] = claimNames(name, { containers: [], volumes: [volume] })
  if (claimName === undefined) return undefined
  const claim = await findObject(parts, persistentVolumeClaims, namespace, claimName)
  const volumeName = claim && claim.spec?.volumeName
  const found = volumeName ? await findObject(parts, persistentVolumes, '', volumeName) : undefined
  return found && found.spec?.csi?.driver
}
