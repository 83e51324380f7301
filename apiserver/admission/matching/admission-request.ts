/**
 * Builds the AdmissionRequest that webhooks and CEL expressions receive.
 *
 * Source: k8s.io/api admission/v1/types.go; k8s.io/apiserver
 * pkg/admission/plugin/webhook/request/admissionreview.go.
 */
import type { Kind, KubeObject } from '../../../lib/api/kind.ts'
import type { JsonObject } from '../../../lib/api/meta/json.ts'
import type { User } from '../../authn/user.ts'
import type { Attributes, AdmissionOperation } from '../plugin.ts'

interface GroupVersionKind {
  readonly group: string
  readonly version: string
  readonly kind: string
}

interface GroupVersionResource {
  readonly group: string
  readonly version: string
  readonly resource: string
}

export interface AdmissionRequest {
  readonly kind: GroupVersionKind
  readonly resource: GroupVersionResource
  readonly subResource?: string
  readonly requestKind: GroupVersionKind
  readonly requestResource: GroupVersionResource
  readonly requestSubResource?: string
  readonly name?: string
  readonly namespace?: string
  readonly operation: AdmissionOperation
  readonly userInfo: JsonObject
  readonly dryRun: boolean
  readonly options: JsonObject | null
}

const optionsKinds: Readonly<Partial<Record<AdmissionOperation, string>>> = {
  CREATE: 'CreateOptions',
  UPDATE: 'UpdateOptions',
  DELETE: 'DeleteOptions',
}

function optionsOf({ operation, dryRun, fieldManager = '', deleteOptions }: Attributes): JsonObject | null {
  const kind = optionsKinds[operation]
  if (kind === undefined) return null
  return {
    kind,
    apiVersion: 'meta.k8s.io/v1',
    ...deleteOptions,
    ...(dryRun ? { dryRun: ['All'] } : {}),
    ...(fieldManager === '' || operation === 'DELETE' ? {} : { fieldManager }),
  }
}

function userInfoOf({ name, uid, groups, extra }: User): JsonObject {
  return {
    username: name,
    ...(uid === '' ? {} : { uid }),
    ...(groups.length === 0 ? {} : { groups }),
    ...(Object.keys(extra).length === 0 ? {} : { extra }),
  }
}

/** The kind of the request body. A subresource may have its own, such as Eviction or PodExecOptions. */
function sentKind(kind: Kind, sent: KubeObject | undefined): GroupVersionKind {
  const [group, version] = (sent?.apiVersion ?? '').includes('/')
    ? (sent?.apiVersion ?? '').split('/', 2)
    : ['', sent?.apiVersion]
  if (sent === undefined || version === undefined || version === '') {
    return { group: kind.group, version: kind.version, kind: kind.kind }
  }
  return { group: group ?? '', version, kind: sent.kind }
}

/** @param kind the kind that the rule matched, which may be an equivalent of the requested kind */
export function admissionRequest(attributes: Attributes, kind: Kind = attributes.kind): AdmissionRequest {
  const { subresource, name, namespace, operation, user, dryRun } = attributes
  const requestKind = sentKind(attributes.kind, attributes.object ?? attributes.oldObject)
  const isOwn = kind === attributes.kind
  const resourceOf = ({ group, version, resource }: Kind): GroupVersionResource => ({
    group,
    version,
    resource,
  })
  const requestNamespace = kind.group === '' && kind.resource === 'namespaces' ? name : namespace
  return {
    kind: isOwn ? requestKind : { group: kind.group, version: kind.version, kind: kind.kind },
    resource: resourceOf(kind),
    ...(subresource === '' ? {} : { subResource: subresource }),
    requestKind,
    requestResource: resourceOf(attributes.kind),
    ...(subresource === '' ? {} : { requestSubResource: subresource }),
    ...(name === '' ? {} : { name }),
    ...(requestNamespace === '' ? {} : { namespace: requestNamespace }),
    operation,
    userInfo: userInfoOf(user),
    dryRun,
    options: optionsOf(attributes),
  }
}
