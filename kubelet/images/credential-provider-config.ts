/** Reads a CredentialProviderConfig. Source: k8s.io/kubelet config/v1/types.go. */
import { isArray, isObject, type JsonObject } from '../../api/meta/json.ts'
import { parseYaml } from '../../api/meta/yaml.ts'
import { parseDuration } from '../../platform/duration.ts'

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
  /** Whether its credentials are valid only for the pod whose token they were made from. */
  readonly isPerPod: boolean
  readonly requiresAccount: boolean
  readonly requiredAnnotations: readonly string[]
  readonly optionalAnnotations: readonly string[]
}

const nestingMax = 20
const versions = '(v1|v1beta1|v1alpha1)'

/** @throws Error that names the invalid field */
export function parseCredentialProviders(text: string): readonly CredentialProvider[] {
  const root = new Section('', parseYaml(text, nestingMax).value, 'apiVersion kind providers')
  root.text('apiVersion', `kubelet.config.k8s.io/${versions}`)
  root.text('kind', 'CredentialProviderConfig')
  return root.list('providers', 1).map((value, index) => {
    const fields = 'name matchImages apiVersion defaultCacheDuration args env tokenAttributes'
    const provider = new Section(`providers[${index}].`, value, fields)
    const cacheMs = parseDuration(provider.text('defaultCacheDuration')) ?? -1
    if (cacheMs < 0) throw provider.invalid('defaultCacheDuration', 'a duration such as 10m')
    const variables = provider.list('env').map((one) => new Section(`${provider.at}env.`, one, 'name value'))
    return {
      name: provider.text('name', String.raw`\w[\w.-]*`),
      matchImages: provider.list('matchImages', 1).map(String),
      apiVersion: provider.text('apiVersion', `credentialprovider.kubelet.k8s.io/${versions}`),
      cacheMs,
      args: provider.list('args').map(String),
      env: Object.fromEntries(variables.map((one) => [one.text('name'), one.text('value', '[^]*')])),
      token: tokenAttributesOf(provider),
    }
  })
}

function tokenAttributesOf({ at, fields }: Section): TokenAttributes | undefined {
  if (fields['tokenAttributes'] === undefined) return undefined
  const [required, optional] = [
    'requiredServiceAccountAnnotationKeys',
    'optionalServiceAccountAnnotationKeys',
  ]
  const known = `serviceAccountTokenAudience cacheType requireServiceAccount ${required} ${optional}`
  const token = new Section(`${at}tokenAttributes.`, fields['tokenAttributes'], known)
  const requiresAccount = token.fields['requireServiceAccount']
  if (typeof requiresAccount !== 'boolean') throw token.invalid('requireServiceAccount', 'true or false')
  return {
    audience: token.text('serviceAccountTokenAudience'),
    isPerPod: token.text('cacheType', 'Token|ServiceAccount') === 'Token',
    requiresAccount,
    requiredAnnotations: token.list(required).map(String),
    optionalAnnotations: token.list(optional).map(String),
  }
}

class Section {
  readonly at: string
  readonly fields: JsonObject

  /** `known` lists the fields, separated by spaces. */
  constructor(at: string, value: unknown, known: string) {
    this.at = at
    this.fields = isObject(value) ? value : {}
    const unknown = Object.keys(this.fields).find((name) => !known.split(' ').includes(name))
    if (unknown !== undefined) throw new Error(`${at}${unknown}: unknown field`)
  }

  text(name: string, pattern = '.+'): string {
    const value = this.fields[name]
    if (typeof value === 'string' && new RegExp(`^(${pattern})$`).test(value)) return value
    throw this.invalid(name, `a string that matches ${pattern}`)
  }

  list(name: string, lengthMin = 0): readonly unknown[] {
    const value = this.fields[name] ?? []
    if (isArray(value) && value.length >= lengthMin) return value
    throw this.invalid(name, lengthMin > 0 ? 'a list that is not empty' : 'a list')
  }

  invalid(name: string, expected: string): Error {
    return new Error(`${this.at}${name}: expected ${expected}`)
  }
}
