/**
 * Parses APIServices and extension server responses, and computes the `Available` condition.
 * Source: kube-aggregator pkg/controllers/status/remote (condition reasons and messages).
 */
import { fieldOf, isArray, isObject, type JsonObject, trusted } from '../../lib/api/meta/json.ts'
import type { APIService } from '../../lib/api/persisted.ts'
import type { APIResourceList, APIServiceCondition } from '../../lib/api/types.ts'
import type { TlsIdentity } from '../../lib/platform/network.ts'
import { fromBase64 } from '../../lib/platform/encoding/base64.ts'

/** A group version served by an extension server. */
export interface RemoteApi {
  /** The APIService's name, such as `v1beta1.metrics.k8s.io`. */
  readonly name: string
  readonly group: string
  readonly version: string
  readonly service: { readonly namespace: string; readonly name: string; readonly port: number }
  readonly tls: Partial<TlsIdentity>
  readonly groupPriority: number
  readonly versionPriority: number
}

const portDefault = 443
/** Never delegated, so that a broken APIService can always be repaired. */
const ownGroup = 'apiregistration.k8s.io'

/** Returns undefined for a local APIService. */
export function remoteApiOf({ metadata, spec }: APIService): RemoteApi | undefined {
  const reference = spec.service
  if (reference === undefined || spec.group === ownGroup) return undefined
  const { caBundle = '', insecureSkipTLSVerify } = spec
  return {
    name: metadata.name,
    group: spec.group ?? '',
    version: spec.version ?? '',
    service: {
      namespace: reference.namespace ?? '',
      name: reference.name ?? '',
      port: reference.port ?? portDefault,
    },
    tls: {
      ...(caBundle === '' ? {} : { certificateAuthority: new TextDecoder().decode(fromBase64(caBundle)) }),
      ...(insecureSkipTLSVerify === true ? { isUnverified: true } : {}),
    },
    groupPriority: spec.groupPriorityMinimum,
    versionPriority: spec.versionPriority,
  }
}

/** The hostname that the serving certificate is verified against. */
export function serverNameOf({ service }: RemoteApi): string {
  return `${service.name}.${service.namespace}.svc`
}

/**
 * Validates a discovery response, so that one faulty server cannot break discovery for all clients.
 * @throws Error if it is malformed
 */
export function parseApiResourceList(text: string): APIResourceList {
  const list: unknown = JSON.parse(text)
  const resources = fieldOf(list, 'resources')
  const isValid =
    isArray(resources) &&
    resources.every((one) => typeof fieldOf(one, 'name') === 'string' && isArray(fieldOf(one, 'verbs')))
  if (!isValid) throw new Error('the response is not an APIResourceList')
  return trusted<APIResourceList>(list)
}

/** An extension server's contribution to the OpenAPI v2 document. */
export interface RemoteOpenApi {
  readonly paths: JsonObject
  readonly definitions: Readonly<Record<string, JsonObject>>
}

/** Extracts the group version's paths and all definitions. @throws SyntaxError */
export function parseOpenApi({ group, version }: RemoteApi, text: string): RemoteOpenApi {
  const document: unknown = JSON.parse(text)
  const members = (field: string): readonly (readonly [string, JsonObject])[] =>
    Object.entries(fieldOf(document, field) ?? {})
      .filter(([, value]) => isObject(value))
      .map(([name, value]) => [name, value] as const)
  return {
    paths: Object.fromEntries(
      members('paths').filter(([path]) => path.startsWith(`/apis/${group}/${version}/`)),
    ),
    definitions: Object.fromEntries(members('definitions')),
  }
}

/** The result of an availability check. */
export type AvailabilityResult =
  | { readonly isAvailable: true }
  | { readonly isAvailable: false; readonly reason: string; readonly message: string }

/** Computes the status for a check result. Returns the same reference if nothing changed. */
export function availability(
  status: APIService['status'],
  checkResult: AvailabilityResult,
  now: string,
): APIService['status'] {
  const wanted = checkResult.isAvailable
    ? { type: 'Available', status: 'True', reason: 'Passed', message: 'all checks passed' }
    : { type: 'Available', status: 'False', reason: checkResult.reason, message: checkResult.message }
  const others = (status.conditions ?? []).filter(({ type }) => type !== wanted.type)
  const present = status.conditions?.find(({ type }) => type === wanted.type)
  if (
    present?.status === wanted.status &&
    present.reason === wanted.reason &&
    present.message === wanted.message
  )
    return status
  const since = present?.status === wanted.status ? (present.lastTransitionTime ?? now) : now
  const condition: APIServiceCondition = { ...wanted, lastTransitionTime: since }
  return { ...status, conditions: [...others, condition] }
}

/** The group and version that a path under `/apis` or `/openapi/v3/apis` names. The version may be empty. */
export function apiOfPath(path: string): { readonly group: string; readonly version: string } | undefined {
  const segments = path.split('/')
  const [, root, group, version = ''] = segments[1] === 'openapi' ? segments.slice(2) : segments
  return root === 'apis' && group ? { group, version } : undefined
}
