/**
 * Translates a KubeletConfiguration file (`--config`) into flag values. Tuning fields that Skedia lacks are
 * ignored with a warning. Any other unsupported field is an error, because it might affect security.
 */
import { isArray, isObject, type JsonObject } from '../../lib/api/meta/json.ts'
import { parseYaml } from '../../lib/api/meta/yaml.ts'

interface KubeletConfigFile {
  /** Flag arguments by flag name. */
  readonly flags: ReadonlyMap<string, string>
  readonly ignoredFields: readonly string[]
}

const nestingMax = 32

const flagsByField: ReadonlyMap<string, string> = new Map([
  ['allowedUnsafeSysctls', '--allowed-unsafe-sysctls'],
  ['authentication.x509.clientCAFile', '--client-ca-file'],
  ['cgroupRoot', '--cgroup-root'],
  ['clusterDNS', '--cluster-dns'],
  ['clusterDomain', '--cluster-domain'],
  ['containerRuntimeEndpoint', '--container-runtime-endpoint'],
  ['cpuCFSQuotaPeriod', '--cpu-cfs-quota-period'],
  ['crashLoopBackOff.maxContainerRestartPeriod', '--max-container-restart-period'],
  ['evictionHard', '--eviction-hard'],
  ['featureGates', '--feature-gates'],
  ['imagePullCredentialsVerificationPolicy', '--image-pull-credentials-verification-policy'],
  ['maxPods', '--max-pods'],
  ['podCIDR', '--pod-cidr'],
  ['podPidsLimit', '--pod-max-pids'],
  ['port', '--port'],
  ['registerWithTaints', '--register-with-taints'],
  ['resolvConf', '--resolv-conf'],
  ['rotateCertificates', '--rotate-certificates'],
  ['staticPodPath', '--pod-manifest-path'],
  ['tlsCertFile', '--tls-cert-file'],
  ['tlsPrivateKeyFile', '--tls-private-key-file'],
])

/** Values that match this kubelet's fixed behaviour. */
const builtInValues: ReadonlyMap<string, unknown> = new Map<string, unknown>([
  ['authentication.anonymous.enabled', false],
  ['authentication.webhook.enabled', true],
  ['authorization.mode', 'Webhook'],
  ['cgroupDriver', 'cgroupfs'],
  ['enableDebuggingHandlers', true],
  ['enableServer', true],
  ['failSwapOn', false],
  ['podPidsLimit', -1],
  ['protectKernelDefaults', false],
  ['registerNode', true],
  ['seccompDefault', false],
  ['serverTLSBootstrap', false],
])

const tuningFields = [
  /^(cgroupDriver|failSwapOn|hairpinMode|serializeImagePulls|maxParallelImagePulls)$/,
  /^(containerLog|eviction|imageGC|kubeReserved|logging|shutdownGrace|systemReserved)/,
  /(Burst|Frequency|GCAge|Period|QPS|Timeout)$/,
] as const

/** Relative paths are resolved against `directory`. @throws Error listing every unsupported field */
export function parseKubeletConfigFile(text: string, directory: string): KubeletConfigFile {
  const { value: document, duplicates } = parseYaml(text, nestingMax)
  if (duplicates.length > 0) throw new Error(duplicates.join('; '))
  const root: JsonObject = isObject(document) ? document : {}
  const { apiVersion, kind, healthzBindAddress, healthzPort, ...fields } = root
  if (apiVersion !== 'kubelet.config.k8s.io/v1beta1' || kind !== 'KubeletConfiguration')
    throw new Error('expected kind KubeletConfiguration of kubelet.config.k8s.io/v1beta1')
  const flags = new Map<string, string>()
  const host = argumentOf(healthzBindAddress || '127.0.0.1')
  if (healthzPort !== 0)
    flags.set(
      '--healthz-bind-address',
      `${host.includes(':') ? `[${host}]` : host}:${argumentOf(healthzPort ?? 10_248)}`,
    )
  const ignoredFields: string[] = []
  const unsupported: string[] = []
  for (const [field, value] of leavesOf(fields, '')) {
    if (isZero(value) || builtInValues.get(field) === value) continue
    const flag = flagsByField.get(field)
    const argument = argumentOf(value, field === 'featureGates' ? '=' : '<')
    const isRelativePath = /(File|Path|Conf)$/.test(field) && !argument.startsWith('/')
    if (flag !== undefined) flags.set(flag, isRelativePath ? `${directory}/${argument}` : argument)
    else if (tuningFields.some((pattern) => pattern.test(field))) ignoredFields.push(field)
    else unsupported.push(`${field}: ${argument}`)
  }
  if (unsupported.length > 0) throw new Error(`unsupported settings: ${unsupported.join('; ')}`)
  return { flags, ignoredFields }
}

function leavesOf(object: JsonObject, prefix: string): readonly (readonly [field: string, value: unknown])[] {
  return Object.entries(object).flatMap(([name, value]) =>
    isObject(value) && !flagsByField.has(prefix + name)
      ? leavesOf(value, `${prefix}${name}.`)
      : [[prefix + name, value] as const],
  )
}

/** kubeadm writes Go's zero value for many fields that it does not set. */
function isZero(value: unknown): boolean {
  return isArray(value) ? value.length === 0 : [null, '', 0, '0', '0s'].some((zero) => zero === value)
}

function argumentOf(value: unknown, operator = ''): string {
  if (isArray(value)) return value.map((item) => argumentOf(item)).join(',')
  if (!isObject(value)) return String(value)
  // The only objects are taints, eviction thresholds and feature gates.
  if ('effect' in value)
    return `${argumentOf(value['key'] ?? '')}=${argumentOf(value['value'] ?? '')}:${argumentOf(value['effect'])}`
  return argumentOf(
    Object.entries(value).map(([name, setting]) => `${name}${operator}${argumentOf(setting)}`),
  )
}
