/** Reads a CredentialProviderConfig. Source: k8s.io/kubelet config/v1/types.go. */
import { listAt, objectAt, fileTextAt } from '../../lib/api/meta/file-fields.ts'
import { parseYaml } from '../../lib/api/meta/yaml.ts'
import { parseDuration } from '../../lib/platform/encoding/duration.ts'

export interface CredentialProvider {
  /** The name of its program. */
  readonly name: string
  /** Patterns like the keys of a pull Secret. */
  readonly matchImages: readonly string[]
  readonly apiVersion: string
  readonly cacheMs: number
  readonly args: readonly string[]
  readonly env: Readonly<Record<string, string>>
  /** Set if the program gets a token of the pod's ServiceAccount (KEP-4412). */
  readonly token: TokenAttributes | undefined
}

interface TokenAttributes {
  readonly audience: string
  /** Whether the provider's credentials are valid only for the pod whose token they were made from. */
  readonly isPerPod: boolean
  readonly requiresAccount: boolean
  readonly requiredAnnotations: readonly string[]
  readonly optionalAnnotations: readonly string[]
}

const nestingMax = 20
const versions = '(v1|v1beta1|v1alpha1)'

/** @throws Error that names the invalid field */
export function parseCredentialProviders(text: string): readonly CredentialProvider[] {
  const root = objectAt(parseYaml(text, nestingMax).value, '', ['apiVersion', 'kind', 'providers'])
  matchAt(root['apiVersion'], 'apiVersion', `kubelet.config.k8s.io/${versions}`)
  matchAt(root['kind'], 'kind', 'CredentialProviderConfig')
  const providers = listAt(root['providers'], 'providers')
  if (providers.length === 0) throw new Error('providers: must not be empty')
  return providers.map((value, index) => providerAt(value, `providers[${index}]`))
}

function providerAt(value: unknown, at: string): CredentialProvider {
  const known = 'name matchImages apiVersion defaultCacheDuration args env tokenAttributes'
  const { name, matchImages, apiVersion, defaultCacheDuration, args, env, tokenAttributes } = objectAt(
    value,
    at,
    known.split(' '),
  )
  // Unlike other durations, this one may be zero.
  const cacheMs = parseDuration(String(defaultCacheDuration)) ?? -1
  if (cacheMs < 0) throw new Error(`${at}.defaultCacheDuration: must be a duration like 10m`)
  const patterns = textsAt(matchImages, `${at}.matchImages`)
  if (patterns.length === 0) throw new Error(`${at}.matchImages: must not be empty`)
  const variables = listAt(env, `${at}.env`).map((one) => objectAt(one, `${at}.env`, ['name', 'value']))
  return {
    name: matchAt(name, `${at}.name`, String.raw`\w[\w.-]*`),
    matchImages: patterns,
    apiVersion: matchAt(apiVersion, `${at}.apiVersion`, `credentialprovider.kubelet.k8s.io/${versions}`),
    cacheMs,
    args: textsAt(args, `${at}.args`),
    env: Object.fromEntries(
      variables.map((one) => [
        fileTextAt(one['name'], `${at}.env.name`),
        fileTextAt(one['value'], `${at}.env.value`, true),
      ]),
    ),
    token: tokenAttributes === undefined ? undefined : tokenAt(tokenAttributes, `${at}.tokenAttributes`),
  }
}

function tokenAt(value: unknown, at: string): TokenAttributes {
  const required = 'requiredServiceAccountAnnotationKeys'
  const optional = 'optionalServiceAccountAnnotationKeys'
  const fields = objectAt(value, at, [
    'serviceAccountTokenAudience',
    'cacheType',
    'requireServiceAccount',
    required,
    optional,
  ])
  const requiresAccount = fields['requireServiceAccount']
  if (typeof requiresAccount !== 'boolean')
    throw new Error(`${at}.requireServiceAccount: must be true or false`)
  return {
    audience: fileTextAt(fields['serviceAccountTokenAudience'], `${at}.serviceAccountTokenAudience`),
    isPerPod: matchAt(fields['cacheType'], `${at}.cacheType`, 'Token|ServiceAccount') === 'Token',
    requiresAccount,
    requiredAnnotations: textsAt(fields[required], `${at}.${required}`),
    optionalAnnotations: textsAt(fields[optional], `${at}.${optional}`),
  }
}

function textsAt(value: unknown, at: string): readonly string[] {
  return listAt(value, at).map((one, index) => fileTextAt(one, `${at}[${index}]`, true))
}

function matchAt(value: unknown, at: string, pattern: string): string {
  const text = fileTextAt(value, at)
  if (!new RegExp(`^(${pattern})$`).test(text)) throw new Error(`${at}: must match ${pattern}`)
  return text
}
