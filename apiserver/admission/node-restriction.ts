/**
 * NodeRestriction limits a kubelet to writing the objects of its own node. To prevent privilege escalation, a
 * kubelet also cannot:
 * - change its Node's taints, owners or restricted labels
 * - change pod labels
 * - create pods that reference API objects
 * - request tokens that are not bound to its pods
 *
 * Reads are restricted by the Node authorizer.
 * Source: k8s.io/kubernetes plugin/pkg/admission/noderestriction.
 */
import { isKubeletLabel } from '../../lib/api/core/kubelet-labels.ts'
import { parseCertificateRequest } from '../../lib/api/certificates/certificate-request.ts'
import { nodes } from '../../lib/api/core/node.ts'
import { pods } from '../../lib/api/core/pod.ts'
import { mirrorAnnotation } from '../../lib/api/core/pod-conditions.ts'
import { asKind } from '../../lib/api/meta/as-kind.ts'
import { deepEqual, fieldOf } from '../../lib/api/meta/json.ts'
import { forbidden } from '../../lib/api/meta/status.ts'
import type { KubeObject } from '../../lib/api/kind.ts'
import type { Pod } from '../../lib/api/types.ts'
import { messageOf } from '../../lib/platform/assert.ts'
import { kubeletNodeNameOf } from '../authz/node.ts'
import { referredResource } from '../authz/pod-references.ts'
import { lookUpObject } from './lookup.ts'
import { type NodeTokenParts, tokenProblem } from './node-token.ts'
import type { AdmissionPlugin, Attributes } from './plugin.ts'

const leaseNamespace = 'kube-node-lease'

export function nodeRestriction(parts: NodeTokenParts): AdmissionPlugin {
  return {
    name: 'NodeRestriction',
    async validate(attributes) {
      const node = kubeletNodeNameOf(attributes.user)
      if (node === undefined) return
      const problem = problemOf(node, attributes) ?? (await relatedProblem(parts, node, attributes))
      if (problem !== undefined) throw forbidden(attributes.kind, attributes.name, problem)
    },
  }
}

type Check = (node: string, attributes: Attributes) => string | undefined

/** Keyed by `resource.group`. A check returns the reason for rejection, if any. */
const checks: Readonly<Record<string, Check>> = {
  'certificatesigningrequests.certificates.k8s.io': certificateProblem,
  'csinodes.storage.k8s.io': (node, { name }) =>
    name === node ? undefined : 'can only access CSINode with the same name as the requesting node',
  'leases.coordination.k8s.io': leaseProblem,
  nodes: nodeProblem,
  persistentvolumeclaims: claimProblem,
  pods: podProblem,
  'resourceslices.resource.k8s.io': (node, { object, oldObject }) =>
    fieldOf((oldObject ?? object)?.['spec'], 'nodeName') === node
      ? undefined
      : 'can only access ResourceSlice with the same NodeName as the requesting node',
}

/** Runs the checks that need only the request. Returns the reason for rejection, if any. */
export function problemOf(node: string, attributes: Attributes): string | undefined {
  if (node === '') return `could not determine node from user ${JSON.stringify(attributes.user.name)}`
  const { group, resource } = attributes.kind
  const key = group === '' ? resource : `${resource}.${group}`
  return Object.hasOwn(checks, key) ? checks[key]?.(node, attributes) : undefined
}

/** Runs the checks that need to read other objects. */
async function relatedProblem(
  parts: NodeTokenParts,
  node: string,
  attributes: Attributes,
): Promise<string | undefined> {
  const { kind, operation, subresource, object } = attributes
  if (kind.group !== '' || operation !== 'CREATE' || !object) return undefined
  if (kind.resource === 'serviceaccounts' && subresource === 'token')
    return await tokenProblem(parts, node, attributes, object)
  if (kind.resource !== 'pods') return undefined
  if (subresource === 'eviction') {
    const pod = await lookUpObject(parts, pods, attributes.namespace, attributes.name)
    if (fieldOf(pod?.['spec'], 'nodeName') === node) return undefined
    return `node ${node} can only evict pods with spec.nodeName set to itself`
  }
  const uid = object.metadata.ownerReferences?.[0]?.uid
  const own = await lookUpObject(parts, nodes, '', node)
  if (!own) return `node ${JSON.stringify(node)} not found`
  if (own.metadata.uid === uid) return undefined
  return `node ${node} UID mismatch: expected ${uid ?? ''} got ${own.metadata.uid}`
}

function nodeProblem(node: string, attributes: Attributes): string | undefined {
  const who = `node ${JSON.stringify(node)}`
  if (attributes.name !== node)
    return `${who} is not allowed to modify node ${JSON.stringify(attributes.name)}`
  const { object, oldObject } = attributes
  if (attributes.operation === 'DELETE') return `${who} is not allowed to delete itself`
  if (!object || attributes.operation === 'CONNECT') return undefined
  const next = asKind('Node', object)
  const previous = oldObject && asKind('Node', oldObject)
  const labels = changedLabels(object, oldObject).filter((label) => !isKubeletLabel(label))
  const source = next.spec?.configSource
  if (source && !deepEqual(source, previous?.spec?.configSource))
    return `${who} is not allowed to set a new configSource`
  if (!previous)
    return labels.length === 0
      ? undefined
      : `${who} is not allowed to set the following labels: ${labels.join(', ')}`
  if (!deepEqual(previous.spec?.taints ?? [], next.spec?.taints ?? []))
    return `${who} is not allowed to modify taints`
  if (!deepEqual(previous.metadata?.ownerReferences ?? [], next.metadata?.ownerReferences ?? []))
    return `${who} is not allowed to modify ownerReferences`
  return labels.length === 0 ? undefined : `is not allowed to modify labels: ${labels.join(', ')}`
}

function changedLabels(object: KubeObject, oldObject: KubeObject | undefined): readonly string[] {
  const before = oldObject?.metadata.labels ?? {}
  const after = object.metadata.labels ?? {}
  const all = new Set([...Object.keys(before), ...Object.keys(after)])
  return [...all].filter((label) => before[label] !== after[label]).sort()
}

function podProblem(node: string, attributes: Attributes): string | undefined {
  const { operation, subresource } = attributes
  const who = `node ${JSON.stringify(node)}`
  const path = `${operation} ${subresource}`
  const pod = attributes.oldObject ?? attributes.object
  const isOnNode = fieldOf(pod?.['spec'], 'nodeName') === node
  const only = (what: string) =>
    isOnNode ? undefined : `${who} can only ${what} with spec.nodeName set to itself`
  switch (path) {
    case 'CREATE ':
      return attributes.object && mirrorProblem(node, asKind('Pod', attributes.object))
    case 'DELETE ':
      return only('delete pods')
    case 'CREATE eviction':
      return undefined // An Eviction does not identify the pod's node, so `relatedProblem` checks it.
    case 'UPDATE status':
      return only('update pod status for pods') ?? podStatusProblem(who, attributes)
    default:
      return `unexpected operation ${JSON.stringify(operation)}, ${who} can only create and delete mirror pods`
  }
}

/** Validates a mirror pod created by a kubelet. */
function mirrorProblem(node: string, { metadata, spec }: Pod): string | undefined {
  const who = `node ${JSON.stringify(node)}`
  if (metadata?.annotations?.[mirrorAnnotation] === undefined)
    return `pod does not have ${JSON.stringify(mirrorAnnotation)} annotation, ${who} can only create mirror pods`
  if (spec?.nodeName !== node) return `${who} can only create pods with spec.nodeName set to itself`
  const [owner, ...more] = metadata.ownerReferences ?? []
  if (more.length > 0) return `${who} can only create pods with a single owner reference set to itself`
  if (owner?.apiVersion !== 'v1' || owner.kind !== 'Node' || owner.name !== node)
    return `${who} can only create pods with an owner reference set to itself`
  if (owner.controller !== true)
    return `${who} can only create pods with a controller owner reference set to itself`
  if (owner.blockOwnerDeletion === true) return `${who} must not set blockOwnerDeletion on an owner reference`
  const referred = referredResource(spec)
  return referred === undefined ? undefined : `${who} can not create pods that reference ${referred}`
}

/**
 * A kubelet must not change a pod's labels, because they decide which Services and policies select the pod.
 */
function podStatusProblem(who: string, { object, oldObject }: Attributes): string | undefined {
  if (!deepEqual(oldObject?.metadata.labels ?? {}, object?.metadata.labels ?? {}))
    return `${who} cannot update labels through pod status`
  const claims = (pod: KubeObject | undefined) =>
    ['resourceClaimStatuses', 'extendedResourceClaimStatus'].map(
      (field) => fieldOf(pod?.['status'], field) ?? [],
    )
  if (!deepEqual(claims(oldObject), claims(object))) return `${who} cannot update resource claim statuses`
  return undefined
}

/** The PersistentVolumeClaim status fields that a kubelet may update. */
const kubeletClaimFields = ['allocatedResourceStatuses', 'allocatedResources', 'capacity', 'conditions']

function claimProblem(node: string, attributes: Attributes): string | undefined {
  const { operation, subresource, object, oldObject } = attributes
  if (subresource !== 'status') return 'may only update PVC status'
  if (operation !== 'UPDATE') return `unexpected operation ${JSON.stringify(operation)}`
  if (deepEqual(withoutReported(oldObject), withoutReported(object))) return undefined
  return `node ${JSON.stringify(node)} is not allowed to update fields other than status.capacity and status.conditions`
}

function withoutReported(claim: KubeObject | undefined): unknown {
  const { resourceVersion: _version, managedFields: _managers, ...metadata } = claim?.metadata ?? {}
  const status = Object.entries(claim?.['status'] ?? {}).filter(
    ([field]) => !kubeletClaimFields.includes(field),
  )
  return { ...claim, metadata, status: Object.fromEntries(status) }
}

function leaseProblem(node: string, attributes: Attributes): string | undefined {
  if (attributes.namespace !== leaseNamespace)
    return `can only access leases in the ${JSON.stringify(leaseNamespace)} system namespace`
  if (attributes.name === node) return undefined
  return 'can only access node lease with the same name as the requesting node'
}

const kubeletSigners = new Set([
  'kubernetes.io/kubelet-serving',
  'kubernetes.io/kube-apiserver-client-kubelet',
])

function certificateProblem(
  node: string,
  { operation, subresource, object }: Attributes,
): string | undefined {
  if (operation !== 'CREATE' || subresource !== '') return undefined
  const spec = object?.['spec']
  if (!kubeletSigners.has(String(fieldOf(spec, 'signerName')))) return undefined
  const wanted = `system:node:${node}`
  try {
    const { commonName } = parseCertificateRequest(String(fieldOf(spec, 'request') ?? ''))
    return commonName === wanted ? undefined : `can only create a node CSR with CN=${wanted}`
  } catch (error) {
    return `unable to parse csr: ${messageOf(error)}`
  }
}
