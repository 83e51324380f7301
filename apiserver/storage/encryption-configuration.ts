/**
 * Parses the EncryptionConfiguration (apiserver.config.k8s.io/v1) passed with `--encryption-provider-config`.
 * Errors name the invalid field and never include key material.
 * Source: k8s.io/apiserver pkg/apis/apiserver/validation/validation_encryption.go and
 * pkg/server/options/encryptionconfig/config.go.
 */
import { durationAt, listAt, objectAt, fileTextAt } from '../../lib/api/meta/file-fields.ts'
import { fieldOf } from '../../lib/api/meta/json.ts'
import { parseConfigurationFile } from '../configuration-file.ts'

/** A provider and its key. `identity` stores plaintext. */
export type StorageKey = { readonly provider: 'identity' } | LocalKey | KmsPlugin

/** A key stored in the configuration file. */
export interface LocalKey {
  readonly provider: 'aesgcm' | 'aescbc' | 'secretbox'
  readonly name: string
  readonly secret: Uint8Array
}

/** A KMS v2 plugin, which holds the key externally. */
export interface KmsPlugin {
  readonly provider: 'kms'
  readonly name: string
  readonly socketPath: string
  readonly timeoutMs: number
}

/** Must be serializable, because it is sent to the side server's thread. */
export interface EncryptionRule {
  /** `secrets`, `deployments.apps`, `*.apps`, `*.` (the core group), `*.*`. */
  readonly resources: readonly string[]
  /** The first key encrypts, and all keys can decrypt. Never empty. */
  readonly keys: readonly StorageKey[]
}

const version = 'apiserver.config.k8s.io/v1'
const providers = ['identity', 'aesgcm', 'aescbc', 'secretbox', 'kms']
const keyLengths = { aesgcm: [16, 24, 32], aescbc: [16, 24, 32], secretbox: [32] }
const base64 = /^(?:[A-Za-z0-9+/]{4})*(?:[A-Za-z0-9+/]{2}==|[A-Za-z0-9+/]{3}=)?$/
/** Stored data that has no REST API. */
const withoutApi = ['apiserveripinfo', 'serviceipallocations', 'servicenodeportallocations']

/** @throws Error naming the invalid field */
export function parseEncryptionConfiguration(text: string): readonly EncryptionRule[] {
  const root = parseConfigurationFile(text, 'EncryptionConfiguration', ['resources'])
  if (root['apiVersion'] !== version) throw new Error(`apiVersion: must be ${version}`)
  const rules = filled(root['resources'], 'resources').map((item, index) =>
    ruleAt(item, `resources[${index}]`),
  )
  const names = rules.flatMap(({ keys }) =>
    keys.filter((key) => key.provider === 'kms').map((key) => key.name),
  )
  const duplicate = names.find((name, index) => names.indexOf(name) < index)
  if (duplicate !== undefined) throw new Error(`resources: two kms providers are named ${duplicate}`)
  return rules
}

function ruleAt(value: unknown, at: string): EncryptionRule {
  const fields = objectAt(value, at, ['resources', 'providers'])
  const resources = filled(fields['resources'], `${at}.resources`).map((item, index) =>
    resourceAt(item, `${at}.resources[${index}]`),
  )
  checkOverlap(resources, `${at}.resources`)
  const keys = filled(fields['providers'], `${at}.providers`).flatMap((item, index) =>
    providerAt(item, `${at}.providers[${index}]`),
  )
  return { resources, keys }
}

function resourceAt(value: unknown, at: string): string {
  const name = fileTextAt(value, at)
  if (name === '*') throw new Error(`${at}: use "*." for the core group, "*.*" for all resources`)
  if (name.endsWith('.extensions')) throw new Error(`${at}: the extensions group has been removed`)
  if (name === 'events.events.k8s.io') throw new Error(`${at}: use events, which holds the same objects`)
  if (withoutApi.includes(name)) throw new Error(`${at}: ${name} has no API and cannot be encrypted`)
  if (!/^(\*\.\*|\*\.[a-z0-9.-]*|[a-z0-9-]+(\.[a-z0-9.-]+)?)$/.test(name))
    throw new Error(`${at}: must be like secrets, deployments.apps, *.apps, *. or *.*, found ${name}`)
  return name
}

/** Rejects duplicates, and entries that overlap a wildcard in the same list. */
function checkOverlap(resources: readonly string[], at: string): void {
  const duplicate = resources.find((name, index) => resources.indexOf(name) < index)
  if (duplicate !== undefined) throw new Error(`${at}: ${duplicate} is duplicated`)
  for (const name of resources) {
    const wildcard = [`*.${groupOf(name)}`, '*.*'].find((all) => all !== name && resources.includes(all))
    if (wildcard !== undefined) throw new Error(`${at}: ${wildcard} covers ${name} already`)
  }
}

/** Extracts the group from a name such as `deployments.apps`. Returns '' for the core group. */
function groupOf(name: string): string {
  const dot = name.indexOf('.')
  return dot < 0 ? '' : name.slice(dot + 1)
}

function providerAt(value: unknown, at: string): readonly StorageKey[] {
  const fields = objectAt(value, at, providers)
  const given = providers.filter((name) => fields[name] !== undefined)
  const [provider] = given
  if (given.length !== 1) throw new Error(`${at}: exactly one of ${providers.join(', ')} is required`)
  const fieldPath = `${at}.${provider}`
  switch (provider) {
    case 'identity':
      objectAt(fields[provider], fieldPath, [])
      return [{ provider }]
    case 'aesgcm':
    case 'aescbc':
    case 'secretbox': {
      const { keys } = objectAt(fields[provider], fieldPath, ['keys'])
      return filled(keys, `${fieldPath}.keys`).map((item, index) => ({
        provider,
        ...keyAt(item, `${fieldPath}.keys[${index}]`, keyLengths[provider]),
      }))
    }
    default:
      return [pluginAt(fields['kms'], fieldPath)]
  }
}

function pluginAt(value: unknown, at: string): KmsPlugin {
  if (fieldOf(value, 'apiVersion') !== 'v2')
    throw new Error(`${at}.apiVersion: must be v2; KMS v1 is deprecated and not served`)
  const fields = objectAt(value, at, ['apiVersion', 'name', 'endpoint', 'timeout'])
  const name = fileTextAt(fields['name'], `${at}.name`)
  if (name.includes(':')) throw new Error(`${at}.name: must not contain ":", found ${name}`)
  const endpoint = fileTextAt(fields['endpoint'], `${at}.endpoint`)
  if (!/^unix:\/\/\/[^@]/.test(endpoint))
    throw new Error(`${at}.endpoint: must name a socket file, like unix:///run/kms.sock, found ${endpoint}`)
  const timeoutMs = durationAt(fields['timeout'] ?? '3s', `${at}.timeout`)
  return { provider: 'kms', name, socketPath: endpoint.slice('unix://'.length), timeoutMs }
}

function keyAt(
  value: unknown,
  at: string,
  lengths: readonly number[],
): { readonly name: string; readonly secret: Uint8Array } {
  const fields = objectAt(value, at, ['name', 'secret'])
  const text = fileTextAt(fields['secret'], `${at}.secret`)
  if (!base64.test(text)) throw new Error(`${at}.secret: must be in base64`)
  const secret = new Uint8Array(Buffer.from(text, 'base64'))
  if (!lengths.includes(secret.length))
    throw new Error(`${at}.secret: must have ${lengths.join(', ')} bytes, found ${secret.length}`)
  return { name: fileTextAt(fields['name'], `${at}.name`), secret }
}

function filled(value: unknown, at: string): readonly unknown[] {
  const list = listAt(value, at)
  if (list.length === 0) throw new Error(`${at}: at least one is required`)
  return list
}
