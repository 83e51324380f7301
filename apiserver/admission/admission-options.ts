/**
 * What an administrator says of admission: which plugins run, and AdmissionConfiguration
 * (apiserver.config.k8s.io/v1), the file of `--admission-control-config-file`:
 *
 *     plugins:
 *     - name: PodSecurity
 *       configuration: {apiVersion: pod-security.admission.config.k8s.io/v1, kind: PodSecurityConfiguration,
 *       …}
 *
 * Source: k8s.io/apiserver pkg/admission/config.go; k8s.io/pod-security-admission admission/api. Pure.
 */
import { parseYaml } from '../../api/meta/yaml.ts'
import { listAt, objectAt, textAt } from '../../api/meta/file-fields.ts'
import { configurationOf } from '../configuration-file.ts'
import type { PodSecurityConfig } from './pod-security/pod-security.ts'
import { policyOf } from './pod-security/policy.ts'

/** Those that run unless they are disabled. */
const usualPlugins = [
  'CertificateApproval',
  'CertificateSigning',
  'CertificateSubjectRestriction',
  'DefaultIngressClass',
  'DefaultStorageClass',
  'DefaultTolerationSeconds',
  'LimitRanger',
  'MutatingAdmissionPolicy',
  'MutatingAdmissionWebhook',
  'NamespaceLifecycle',
  'NodeRestriction',
  'PersistentVolumeClaimResize',
  'PodSecurity',
  'Priority',
  'ResourceQuota',
  'RuntimeClass',
  'ServiceAccount',
  'StorageObjectInUseProtection',
  'TaintNodesByCondition',
  'ValidatingAdmissionPolicy',
  'ValidatingAdmissionWebhook',
]
/** Those that run if they are enabled. */
const furtherPlugins = ['AlwaysPullImages', 'DenyServiceExternalIPs']

/** Every plugin that an administrator can name. */
export const admissionPluginNames: readonly string[] = [...usualPlugins, ...furtherPlugins].sort()

/** Plain data. */
export interface AdmissionOptions {
  readonly enabled?: readonly string[]
  readonly disabled?: readonly string[]
  /** The feature gate MutatingAdmissionPolicy: its kinds are served, and its plugin runs. */
  readonly hasMutatingPolicies?: boolean
  /** Default: true. */
  readonly allowsPrivileged?: boolean | undefined
  readonly podSecurity?: PodSecurityConfig | undefined
}

/** True for plugins that run; those that no administrator can name always do. */
export function isPluginOn(name: string, { enabled = [], disabled = [] }: AdmissionOptions): boolean {
  return !disabled.includes(name) && (!furtherPlugins.includes(name) || enabled.includes(name))
}

const nestingMax = 20
const podSecurityVersions = ['v1', 'v1beta1', 'v1alpha1'].map(
  (version) => `pod-security.admission.config.k8s.io/${version}`,
)
const modes = ['enforce', 'audit', 'warn']

/**
 * Reads the file.
 * @param readFile a plugin's own file, where the configuration names one
 * @throws Error that names the field
 */
export function parseAdmissionConfiguration(
  text: string,
  readFile: (path: string) => string,
): Pick<AdmissionOptions, 'podSecurity'> {
  const root = configurationOf(text, 'AdmissionConfiguration', ['plugins'])
  const plugins = listAt(root['plugins'], 'plugins').map((item, index) => {
    const at = `plugins[${index}]`
    const { name, path, configuration } = objectAt(item, at, ['name', 'path', 'configuration'])
    if (name !== 'PodSecurity') throw new Error(`${at}.name: only PodSecurity takes a configuration here`)
    if (path === undefined || path === '') return podSecurityAt(configuration, `${at}.configuration`)
    if (configuration !== undefined) throw new Error(`${at}: path and configuration can't both be set`)
    return podSecurityAt(parseYaml(readFile(textAt(path, `${at}.path`)), nestingMax).value, `${at}.path`)
  })
  if (plugins.length > 1) throw new Error('plugins: PodSecurity is there twice')
  return { podSecurity: plugins[0] }
}

function podSecurityAt(value: unknown, at: string): PodSecurityConfig {
  const file = objectAt(value, at, ['apiVersion', 'kind', 'defaults', 'exemptions'])
  const isKnown = podSecurityVersions.some((version) => version === file['apiVersion'])
  if (!isKnown || file['kind'] !== 'PodSecurityConfiguration')
    throw new Error(`${at}: expected kind PodSecurityConfiguration of ${podSecurityVersions[0]}`)
  const { defaults, exemptions } = file
  const settings = objectAt(
    defaults ?? {},
    `${at}.defaults`,
    modes.flatMap((mode) => [mode, `${mode}-version`]),
  )
  const labels = Object.entries(settings).flatMap(([field, setting]) =>
    setting === undefined
      ? []
      : [[`pod-security.kubernetes.io/${field}`, textAt(setting, `${at}.defaults.${field}`)] as const],
  )
  const { policy, problems } = policyOf(Object.fromEntries(labels))
  for (const { key, message } of problems)
    throw new Error(`${at}.defaults.${key.slice(key.indexOf('/') + 1)}: ${message}`)
  const exempt = objectAt(exemptions ?? {}, `${at}.exemptions`, ['usernames', 'namespaces', 'runtimeClasses'])
  const names = (field: string) =>
    listAt(exempt[field], `${at}.exemptions.${field}`).map((name, index) =>
      textAt(name, `${at}.exemptions.${field}[${index}]`),
    )
  return {
    defaults: policy,
    exemptions: {
      usernames: names('usernames'),
      namespaces: names('namespaces'),
      runtimeClasses: names('runtimeClasses'),
    },
  }
}
