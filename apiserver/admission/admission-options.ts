/**
 * Admission settings: the enabled plugins and the AdmissionConfiguration (apiserver.config.k8s.io/v1) passed
 * with `--admission-control-config-file`:
 *
 *     plugins:
 *     - name: PodSecurity
 *       configuration:
 *         apiVersion: pod-security.admission.config.k8s.io/v1
 *         kind: PodSecurityConfiguration
 *
 * Source: k8s.io/apiserver pkg/admission/config.go; k8s.io/pod-security-admission admission/api.
 */
import { parseYaml } from '../../lib/api/meta/yaml.ts'
import { listAt, objectAt, fileTextAt } from '../../lib/api/meta/file-fields.ts'
import { parseConfigurationFile } from '../configuration-file.ts'
import type { PodSecurityConfig } from './pod-security/pod-security.ts'
import { podSecurityPolicyOf } from './pod-security/policy.ts'

/** Plugins that are enabled by default. */
const defaultPlugins = [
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
  'NodeDeclaredFeatureValidator',
  'NodeRestriction',
  'PersistentVolumeClaimResize',
  'PodResizeValidator',
  'PodSecurity',
  'PodTopologyLabels',
  'Priority',
  'ResourceQuota',
  'RuntimeClass',
  'ServiceAccount',
  'StorageObjectInUseProtection',
  'TaintNodesByCondition',
  'ValidatingAdmissionPolicy',
  'ValidatingAdmissionWebhook',
]
/** Plugins that are disabled by default. */
const optionalPlugins = ['AlwaysPullImages', 'DenyServiceExternalIPs', 'OwnerReferencesPermissionEnforcement']

/** The plugins that flags can enable or disable. */
export const admissionPluginNames: readonly string[] = [...defaultPlugins, ...optionalPlugins].sort()

/** Must be serializable. */
export interface AdmissionOptions {
  readonly enabled?: readonly string[]
  readonly disabled?: readonly string[]
  /** Default: true. */
  readonly allowsPrivileged?: boolean | undefined
  readonly notReadyTolerationSeconds?: number | undefined
  readonly unreachableTolerationSeconds?: number | undefined
  readonly podSecurity?: PodSecurityConfig | undefined
}

/** Internal plugins, which are not in `admissionPluginNames`, are always enabled. */
export function isPluginEnabled(name: string, { enabled = [], disabled = [] }: AdmissionOptions): boolean {
  return !disabled.includes(name) && (!optionalPlugins.includes(name) || enabled.includes(name))
}

const nestingMax = 20
const podSecurityVersions = ['v1', 'v1beta1', 'v1alpha1'].map(
  (version) => `pod-security.admission.config.k8s.io/${version}`,
)
const modes = ['enforce', 'audit', 'warn']

/**
 * @param readFile reads the file referenced by a plugin's `path`
 * @throws Error naming the invalid field
 */
export function parseAdmissionConfiguration(
  text: string,
  readFile: (path: string) => string,
): Pick<AdmissionOptions, 'podSecurity'> {
  const root = parseConfigurationFile(text, 'AdmissionConfiguration', ['plugins'])
  const plugins = listAt(root['plugins'], 'plugins').map((item, index) => {
    const at = `plugins[${index}]`
    const { name, path, configuration } = objectAt(item, at, ['name', 'path', 'configuration'])
    if (name !== 'PodSecurity') throw new Error(`${at}.name: only PodSecurity is configurable`)
    if (path === undefined || path === '') return podSecurityAt(configuration, `${at}.configuration`)
    if (configuration !== undefined) throw new Error(`${at}: path and configuration can't both be set`)
    return podSecurityAt(parseYaml(readFile(fileTextAt(path, `${at}.path`)), nestingMax).value, `${at}.path`)
  })
  if (plugins.length > 1) throw new Error('plugins: PodSecurity is duplicated')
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
  const labels = Object.entries(settings)
    .filter(([, setting]) => setting !== undefined)
    .map(
      ([field, setting]) =>
        [`pod-security.kubernetes.io/${field}`, fileTextAt(setting, `${at}.defaults.${field}`)] as const,
    )
  const { policy, problems } = podSecurityPolicyOf(Object.fromEntries(labels))
  for (const { key, message } of problems)
    throw new Error(`${at}.defaults.${key.slice(key.indexOf('/') + 1)}: ${message}`)
  const exempt = objectAt(exemptions ?? {}, `${at}.exemptions`, ['usernames', 'namespaces', 'runtimeClasses'])
  const names = (field: string) =>
    listAt(exempt[field], `${at}.exemptions.${field}`).map((name, index) =>
      fileTextAt(name, `${at}.exemptions.${field}[${index}]`),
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
