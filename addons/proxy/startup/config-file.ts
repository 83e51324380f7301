/**
 * Reads a KubeProxyConfiguration. kubeadm writes every field, most with a zero value that means "default". An
 * unsupported field with any other value is rejected, unless it only tunes performance and cannot change who
 * reaches a Service.
 */
import { isObject } from '../../../lib/api/meta/json.ts'
import { parseYaml } from '../../../lib/api/meta/yaml.ts'

export interface ProxyConfiguration {
  /** The supported fields, as command-line flags. */
  readonly args: readonly string[]
  readonly ignoredFields: readonly string[]
}

const flagByField: ReadonlyMap<string, string> = new Map([
  ['clientConnection.kubeconfig', '--kubeconfig'],
  ['clusterCIDR', '--cluster-cidr'],
  ['healthzBindAddress', '--healthz-bind-address'],
  ['hostnameOverride', '--hostname-override'],
  ['logging.verbosity', '--v'],
  ['metricsBindAddress', '--metrics-bind-address'],
  ['mode', '--proxy-mode'],
])

const defaultArgs = [
  '--healthz-bind-address=0.0.0.0:10256',
  '--metrics-bind-address=127.0.0.1:10249',
  '--metrics-clients=127.0.0.1',
]
const tuningField =
  /^(clientConnection|conntrack|logging|winkernel)\.|[sS]yncPeriod$|Timeout$|^(oomScoreAdj|enableProfiling)$/
const defaultSetting =
  /^(bindAddress=(0\.0\.0\.0|::)|detectLocalMode=ClusterCIDR|\w+\.masqueradeBit=14|ipvs\.scheduler=rr)$/
const zeroValues = new Set(['', '0', '0s', 'false', 'null'])
const nestingMax = 16

/** @throws Error that lists every unsupported field */
export function parseProxyConfiguration(text: string): ProxyConfiguration {
  const { apiVersion, kind, ...fields } = Object.fromEntries(flatten(parseYaml(text, nestingMax).value, []))
  if (apiVersion !== 'kubeproxy.config.k8s.io/v1alpha1' || kind !== 'KubeProxyConfiguration')
    throw new Error('expected a KubeProxyConfiguration of kubeproxy.config.k8s.io/v1alpha1')
  const args = [...defaultArgs]
  const ignoredFields: string[] = []
  const unsupported: string[] = []
  for (const [field, value] of Object.entries(fields)) {
    if (field.startsWith('featureGates.')) args.push(`--feature-gates=${field.split('.')[1]}=${value}`)
    if (
      field.startsWith('featureGates.') ||
      zeroValues.has(value) ||
      defaultSetting.test(`${field}=${value}`)
    )
      continue
    const flag = flagByField.get(field)
    if (flag !== undefined) args.push(`${flag}=${value}`)
    else if (tuningField.test(field)) ignoredFields.push(field)
    else unsupported.push(field)
  }
  if (unsupported.length > 0) throw new Error(`unsupported fields: ${unsupported.join(', ')}`)
  return { args, ignoredFields }
}

function flatten(value: unknown, path: readonly string[]): readonly (readonly [string, string])[] {
  if (!isObject(value)) return [[path.join('.'), String(value)]]
  return Object.entries(value).flatMap(([key, child]) => flatten(child, [...path, key]))
}
