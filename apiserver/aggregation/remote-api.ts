/**
 * APIServices that another server answers for, as data: which group version, where, and whether it can be
 * asked. Pure. Source: kube-aggregator pkg/controllers/status/remote (reasons and messages of the condition).
 */
import { fieldOf, isArray, isObject, type JsonObject, trusted } from '../../api/meta/json.ts'
import type { APIResourceList, APIService, APIServiceCondition } from '../../api/types.ts'
import type { TlsIdentity } from '../../platform/network.ts'

/** A group version that another server answers for. */
export interface RemoteApi {
  /** The APIService's name, `v1beta1.metrics.k8s.io`. */
  readonly name: string
  readonly group: string
  readonly version: string
  readonly service: { readonly namespace: string; readonly name: string; readonly port: number }
  readonly tls: Partial<TlsIdentity>
  readonly groupPriority: number
  readonly versionPriority: number
}

const portDefault = 443
/** Given away, APIServices could no longer be mended. */
const ownGroup = 'apiregistration.k8s.io'

/** Undefined for one that this server answers for itself. */
export function remoteApiOf({ metadata, spec }: APIService): RemoteApi | undefined {
  const reference = spec?.service
  if (spec === undefined || reference === undefined || spec.group === ownGroup) return undefined
  const { caBundle = '', insecureSkipTLSVerify } = spec
  return {
    name: metadata.name ?? '',
    group: spec.group ?? '',
    version: spec.version ?? '',
    service: {
      namespace: reference.namespace ?? '',
      name: reference.name ?? '',
      port: reference.port ?? portDefault,
    },
    tls: {
      ...(caBundle === '' ? {} : { certificateAuthority: new TextDecoder().decode(bytesOf(caBundle)) }),
      ...(insecureSkipTLSVerify === true ? { isUnverified: true } : {}),
    },
    groupPriority: spec.groupPriorityMinimum ?? 0,
    versionPriority: spec.versionPriority ?? 0,
  }
}

function bytesOf(base64: string): Uint8Array {
  return Uint8Array.from(atob(base64), (letter) => letter.charCodeAt(0))
}

/** The host that the server's certificate must name. */
export function serverNameOf({ service }: RemoteApi): string {
  return `${service.name}.${service.namespace}.svc`
}

/**
 * A server's answer about its resources.
 * @throws Error when it is none: discovery, which shows it, serves everybody
 */
export function parseResources(text: string): APIResourceList {
  const list: unknown = JSON.parse(text)
  const resources = fieldOf(list, 'resources')
  const isWhole =
    isArray(resources) &&
    resources.every((one) => typeof fieldOf(one, 'name') === 'string' && isArray(fieldOf(one, 'verbs')))
  if (!isWhole) throw new Error('the answer is no APIResourceList')
  return trusted<APIResourceList>(list)
}

/** Another server's part of the OpenAPI v2 document. */
export interface RemoteOpenApi {
  readonly paths: JsonObject
  readonly definitions: Readonly<Record<string, JsonObject>>
}

/** Takes the paths of the group version, and all definitions. @throws SyntaxError */
export function parseOpenApi({ group, version }: RemoteApi, text: string): RemoteOpenApi {
  const document: unknown = JSON.parse(text)
  const members = (field: string): readonly (readonly [string, JsonObject])[] =>
    Object.entries(fieldOf(document, field) ?? {}).flatMap(([name, value]) =>
      isObject(value) ? [[name, value] as const] : [],
    )
  return {
    paths: Object.fromEntries(
      members('paths').filter(([path]) => path.startsWith(`/apis/${group}/${version}/`)),
    ),
    definitions: Object.fromEntries(members('definitions')),
  }
}

/** What asking a server for its resources came to. */
export type Finding =
  | { readonly isAvailable: true }
  | { readonly isAvailable: false; readonly reason: string; readonly message: string }

/** The status that a finding asks for; the present one (the same reference) when it says so already. */
export function availability(
  status: APIService['status'],
  finding: Finding,
  now: string,
): APIService['status'] {
  const wanted = finding.isAvailable
    ? { type: 'Available', status: 'True', reason: 'Passed', message: 'all checks passed' }
    : { type: 'Available', status: 'False', reason: finding.reason, message: finding.message }
  const others = (status?.conditions ?? []).filter(({ type }) => type !== wanted.type)
  const present = status?.conditions?.find(({ type }) => type === wanted.type)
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
