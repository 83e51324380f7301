/**
 * Computes a container's environment from Services, ConfigMaps, Secrets and the downward API, and expands
 * `$(NAME)`. Pure: the caller fetches the objects.
 *
 * Service variables come first, then envFrom, then env. The last definition of a name wins.
 * Source: kubelet `kubelet_pods.go` makeEnvironmentVariables; `third_party/forked/golang/expansion`.
 */
import { parseQuantity } from '../../lib/api/meta/quantity.ts'
import type { Service } from '../../lib/api/persisted.ts'
import type {
  ConfigMap,
  Container,
  EnvVarSource,
  FileKeySelector,
  ResourceFieldSelector,
  Secret,
} from '../../lib/api/types.ts'
import { messageOf } from '../../lib/platform/assert.ts'
import { formatAddress } from '../../lib/platform/network.ts'
import { envFileValue } from './env-file.ts'
import type { KubeletPod } from '../pods/pod.ts'
import { fromBase64 } from '../../lib/platform/encoding/base64.ts'

export interface EnvVariable {
  readonly name: string
  readonly value: string
}

/** A missing or invalid reference, reported as `CreateContainerConfigError`. */
export class ContainerConfigError extends Error {
  readonly code = 'E_CONTAINER_CONFIG'
  constructor(message: string) {
    super(message)
    this.name = 'ContainerConfigError'
  }
}

/** Downward API values that come from the node. */
export interface PodFacts {
  /** One address per IP family, the primary one first. */
  readonly podIPs: readonly string[]
  readonly hostIPs: readonly string[]
  readonly nodeName: string
  /** The values for a container without limits. */
  readonly allocatable: Readonly<Record<string, string>>
}

export interface EnvironmentSources {
  readonly pod: KubeletPod
  readonly facts: PodFacts
  readonly services: readonly Service[]
  /** Returns undefined if the object does not exist. */
  readonly configMap: (name: string) => ConfigMap | undefined
  readonly secret: (name: string) => Secret | undefined
  /** Reads a file in one of the pod's volumes. */
  readonly file?: (volume: string, path: string) => string | undefined
}

/** @throws ContainerConfigError */
export function containerEnvironment(
  container: Container,
  sources: EnvironmentSources,
): readonly EnvVariable[] {
  const values = new Map<string, string>(serviceVariables(sources))
  for (const source of container.envFrom ?? []) {
    const prefix = source.prefix ?? ''
    for (const [key, value] of bulkValues(source.configMapRef, source.secretRef, sources))
      values.set(`${prefix}${key}`, value)
  }
  const expand = expander(values)
  for (const variable of container.env ?? []) {
    const value =
      variable.valueFrom === undefined
        ? expand(variable.value ?? '')
        : valueFrom(variable.valueFrom, container, sources)
    if (value !== undefined) values.set(variable.name, value)
  }
  return Array.from(values, ([name, value]) => ({ name, value }))
}

/**
 * The limit on the total text that `$(NAME)` references insert. Linux cannot start a process whose arguments
 * and environment are larger.
 */
const insertedLengthMax = 6 * 1024 * 1024

/**
 * Returns a function that replaces `$(NAME)` with the variable's value and `$$` with `$`. All calls of the
 * function share one size limit, because each variable can be twice as long as the previous one. Beyond the
 * limit, the function throws ContainerConfigError.
 */
export function expander(
  values: ReadonlyMap<string, string>,
  /** The replacement for an undefined variable. By default the reference is left unchanged. */
  missing: (name: string) => string = (name) => `$(${name})`,
): (text: string) => string {
  let insertedLength = 0
  const replace = (match: string, name: string | undefined): string => {
    if (name === undefined) return match.replaceAll('$$', '$')
    const value = values.get(name) ?? missing(name)
    insertedLength += value.length
    if (insertedLength <= insertedLengthMax) return value
    throw new ContainerConfigError(`references such as $(${name}) expand to more than 6 MiB`)
  }
  // The last alternative consumes the rest of the text after an unclosed `$(`. Otherwise that text would be
  // scanned again for each further `$(`.
  return (text) => text.replace(/\$\$|\$\(([^)]*)\)|\$\(.*/gs, replace)
}

function bulkValues(
  configMapRef: { readonly name?: string | undefined; readonly optional?: boolean | undefined } | undefined,
  secretRef: { readonly name?: string | undefined; readonly optional?: boolean | undefined } | undefined,
  sources: EnvironmentSources,
): readonly (readonly [string, string])[] {
  if (configMapRef !== undefined) {
    const object = sources.configMap(configMapRef.name ?? '')
    if (object === undefined && configMapRef.optional !== true) throw notFound('configmap', configMapRef.name)
    return Object.entries(object?.data ?? {})
  }
  if (secretRef === undefined) return []
  const object = sources.secret(secretRef.name ?? '')
  if (object === undefined && secretRef.optional !== true) throw notFound('secret', secretRef.name)
  return Object.entries(object?.data ?? {}).map(([key, value]) => [key, decodeText(value)] as const)
}

function notFound(kind: string, name: string | undefined): ContainerConfigError {
  return new ContainerConfigError(`${kind} "${name ?? ''}" not found`)
}

function decodeText(base64: string): string {
  return new TextDecoder('utf-8', { ignoreBOM: true }).decode(fromBase64(base64))
}

function valueFrom(
  source: EnvVarSource,
  container: Container,
  sources: EnvironmentSources,
): string | undefined {
  const { fieldRef, resourceFieldRef, configMapKeyRef, secretKeyRef } = source
  if (source.fileKeyRef !== undefined) return fileValue(source.fileKeyRef, sources)
  if (fieldRef !== undefined) return fieldValue(fieldRef.fieldPath, sources.pod, sources.facts)
  if (resourceFieldRef !== undefined)
    return resourceValue(resourceFieldRef, container, sources.pod, sources.facts)
  if (configMapKeyRef !== undefined) {
    const object = sources.configMap(configMapKeyRef.name ?? '')
    if (object === undefined && configMapKeyRef.optional !== true)
      throw notFound('configmap', configMapKeyRef.name)
    return keyOf(object?.data, 'ConfigMap', configMapKeyRef, sources.pod)
  }
  if (secretKeyRef !== undefined) {
    const object = sources.secret(secretKeyRef.name ?? '')
    if (object === undefined && secretKeyRef.optional !== true) throw notFound('secret', secretKeyRef.name)
    const value = keyOf(object?.data, 'Secret', secretKeyRef, sources.pod)
    return value === undefined ? undefined : decodeText(value)
  }
  throw new ContainerConfigError(
    'valueFrom has no supported source: use fieldRef, resourceFieldRef, configMapKeyRef or secretKeyRef',
  )
}

function fileValue(
  { volumeName, path, key, optional }: FileKeySelector,
  sources: EnvironmentSources,
): string | undefined {
  try {
    const text = sources.file?.(volumeName, path)
    const value = text && envFileValue(text, key)
    if (value || optional === true) return value || undefined
    throw new Error(text === undefined ? 'the file does not exist' : `key "${key}" not found`)
  } catch (error) {
    throw new ContainerConfigError(`env file "${path}" in volume "${volumeName}": ${messageOf(error)}`)
  }
}

function keyOf(
  data: Readonly<Record<string, string>> | undefined,
  kind: string,
  reference: {
    readonly key: string
    readonly name?: string | undefined
    readonly optional?: boolean | undefined
  },
  pod: KubeletPod,
): string | undefined {
  const value = ownValue(data, reference.key)
  if (value !== undefined || reference.optional === true) return value
  throw new ContainerConfigError(
    `couldn't find key ${reference.key} in ${kind} ${pod.metadata.namespace}/${reference.name ?? ''}`,
  )
}

function ownValue(map: Readonly<Record<string, string>> | undefined, key: string): string | undefined {
  return map && Object.hasOwn(map, key) ? map[key] : undefined
}

/** Resolves a downward API `fieldRef`. @throws ContainerConfigError */
export function fieldValue(path: string, pod: KubeletPod, facts: PodFacts): string {
  const { metadata, spec } = pod
  const subscript = /^metadata\.(annotations|labels)\['(.*)'\]$/.exec(path)
  if (subscript?.[1] !== undefined) {
    const map = subscript[1] === 'labels' ? metadata.labels : metadata.annotations
    return ownValue(map, subscript[2] ?? '') ?? ''
  }
  switch (path) {
    case 'metadata.name':
      return metadata.name
    case 'metadata.namespace':
      return metadata.namespace
    case 'metadata.uid':
      return metadata.uid
    case 'metadata.labels':
      return formatMap(metadata.labels)
    case 'metadata.annotations':
      return formatMap(metadata.annotations)
    case 'spec.nodeName':
      return facts.nodeName
    case 'spec.serviceAccountName':
      return spec.serviceAccountName ?? ''
    case 'status.hostIP':
      return facts.hostIPs[0] ?? ''
    case 'status.hostIPs':
      return facts.hostIPs.join(',')
    case 'status.podIP':
      return facts.podIPs[0] ?? ''
    case 'status.podIPs':
      return facts.podIPs.join(',')
    default:
      throw new ContainerConfigError(`unsupported fieldPath "${path}" in fieldRef`)
  }
}

/** `key="value"` lines, sorted, as the downward API writes maps. */
function formatMap(map: Readonly<Record<string, string>> | undefined): string {
  return Object.entries(map ?? {})
    .sort(([a], [b]) => (a < b ? -1 : 1))
    .map(([key, value]) => `${key}=${quoted(value)}`)
    .join('\n')
}

/** Go's `strconv.Quote`. */
function quoted(text: string): string {
  const escaped = text.replace(/["\\]|(?! )[\p{C}\p{Z}]/gu, (character) => {
    const code = character.codePointAt(0) ?? 0
    const [letter, width] = code < 0x80 ? ['x', 2] : code < 0x10000 ? ['u', 4] : ['U', 8]
    const short = '"\\'.includes(character) ? character : 'abtnvfr'[code - 7]
    return `\\${short ?? letter + code.toString(16).padStart(width, '0')}`
  })
  return `"${escaped}"`
}

/** A container's request or limit divided by the divisor, rounded up. @throws ContainerConfigError */
export function resourceValue(
  selector: ResourceFieldSelector,
  container: Container,
  pod: KubeletPod,
  facts: PodFacts,
): string {
  const all = [...(pod.spec.initContainers ?? []), ...pod.spec.containers]
  const named = selector.containerName ? all.find((one) => one.name === selector.containerName) : container
  const [list, ...rest] = selector.resource.split('.')
  const name = rest.join('.')
  if (named === undefined || (list !== 'limits' && list !== 'requests')) {
    throw new ContainerConfigError(
      `resourceFieldRef refers to ${selector.resource} of container ${selector.containerName}, which does not exist`,
    )
  }
  const fallback = ['cpu', 'memory', 'ephemeral-storage'].includes(name)
    ? (pod.spec.resources?.limits?.[name] ?? facts.allocatable[name])
    : undefined
  try {
    const own = parseQuantity(named.resources?.[list]?.[name] ?? '0').nano
    const amount = own === 0n && list === 'limits' ? parseQuantity(fallback ?? '0').nano : own
    const divisor = parseQuantity(selector.divisor ?? '1').nano
    const unit = divisor === 0n ? 1_000_000_000n : divisor
    return String((amount + unit - 1n) / unit)
  } catch (error) {
    throw new ContainerConfigError(`resourceFieldRef ${selector.resource}: ${messageOf(error)}`)
  }
}

/** `<NAME>_SERVICE_HOST` and the like, for the pod's namespace and the API server's own service. */
function serviceVariables({ pod, services }: EnvironmentSources): readonly (readonly [string, string])[] {
  const isLinked = pod.spec.enableServiceLinks !== false
  return services
    .filter(({ metadata, spec }) => {
      if (!spec.clusterIP || spec.clusterIP === 'None') return false
      if (metadata.namespace === 'default' && metadata.name === 'kubernetes') return true
      return isLinked && metadata.namespace === pod.metadata.namespace
    })
    .sort((a, b) => (a.metadata.name < b.metadata.name ? -1 : 1))
    .flatMap(variablesOf)
}

function variablesOf({ metadata, spec }: Service): readonly (readonly [string, string])[] {
  const name = metadata.name.toUpperCase().replaceAll('-', '_')
  const host = spec.clusterIP ?? ''
  const [first] = spec.ports ?? []
  if (first === undefined) return []
  const named = (spec.ports ?? []).filter((port) => port.name)
  const links = (spec.ports ?? []).flatMap((port) => {
    const protocol = port.protocol
    const prefix = `${name}_PORT_${port.port}_${protocol.toUpperCase()}`
    const url = `${protocol.toLowerCase()}://${formatAddress({ host, port: port.port })}`
    return [
      [prefix, url],
      [`${prefix}_PROTO`, protocol.toLowerCase()],
      [`${prefix}_PORT`, String(port.port)],
      [`${prefix}_ADDR`, host],
    ] as const
  })
  return [
    [`${name}_SERVICE_HOST`, host],
    [`${name}_SERVICE_PORT`, String(first.port)],
    ...named.map(
      (port) =>
        [
          `${name}_SERVICE_PORT_${(port.name ?? '').toUpperCase().replaceAll('-', '_')}`,
          String(port.port),
        ] as const,
    ),
    [`${name}_PORT`, `${(first.protocol).toLowerCase()}://${formatAddress({ host, port: first.port })}`],
    ...links,
  ]
}
