/**
 * Matches the credentials in a pod's imagePullSecrets to an image. Pure.
 *
 * Keys look like `ghcr.io`, `registry.corp:5000/team`, `https://index.docker.io/v1/` or `*.corp`. A wildcard
 * matches within one DNS label, ports must be equal, and the key's path must be a prefix of the image's.
 * Source: kubelet `pkg/credentialprovider/keyring.go`, `config.go`.
 */
import type { Secret } from '../../lib/api/types.ts'
import { isDefined } from '../../lib/platform/narrowing.ts'
import type { RegistryCredentials } from './image-service.ts'
import type { ImageReference } from './reference.ts'
import { fromBase64 } from '../../lib/platform/encoding/base64.ts'

/** Credentials that a pod may pull with. */
export interface PullLogin {
  readonly credentials: RegistryCredentials
  /** Identifies the pods that may then use the image. Undefined if the credentials are the node's. */
  readonly owner: readonly string[] | undefined
}

interface Login {
  readonly scope: string
  readonly credentials: RegistryCredentials
}

/** Returns all matches, longest key first. Malformed Secrets are skipped. */
export function matchingCredentials(
  image: Pick<ImageReference, 'registry' | 'repository'>,
  secrets: readonly Pick<Secret, 'type' | 'data'>[],
): readonly RegistryCredentials[] {
  return matching(image, secrets.flatMap(loginsIn))
}

/** Like `matchingCredentials`, for the text of a Docker `config.json`. @throws SyntaxError */
export function credentialsInConfig(
  image: Pick<ImageReference, 'registry' | 'repository'>,
  text: string,
): readonly RegistryCredentials[] {
  return credentialsInAuths(image, fieldsOf(JSON.parse(text)).auths)
}

/** Like `matchingCredentials`, for a map of keys to logins. */
export function credentialsInAuths(
  image: Pick<ImageReference, 'registry' | 'repository'>,
  auths: unknown,
): readonly RegistryCredentials[] {
  return matching(image, loginsOf(auths))
}

function matching(
  image: Pick<ImageReference, 'registry' | 'repository'>,
  logins: readonly Login[],
): readonly RegistryCredentials[] {
  return logins
    .filter(({ scope }) => isInCredentialScope(scope, image))
    .sort((a, b) => (a.scope < b.scope ? 1 : a.scope > b.scope ? -1 : 0))
    .map(({ credentials }) => credentials)
}

/** `.dockerconfigjson` nests its entries under `auths`; the legacy `.dockercfg` does not. */
function loginsIn({ data }: Pick<Secret, 'data'>): readonly Login[] {
  const current = data?.['.dockerconfigjson']
  const old = data?.['.dockercfg']
  return loginsOf(
    current !== undefined ? fieldsOf(parse(current)).auths : old !== undefined ? parse(old) : undefined,
  )
}

function loginsOf(entries: unknown): readonly Login[] {
  return Object.entries(record(entries))
    .map(([key, value]) => {
      const credentials = credentialsOf(fieldsOf(value))
      const scope = key
        .replace(/^https?:\/\//, '')
        .replace(/^([^/]*)\/v[12](?=\/|$)/, '$1')
        .replace(/\/$/, '')
      return credentials === undefined ? undefined : { scope, credentials }
    })
    .filter(isDefined)
}

function credentialsOf(login: Readonly<Record<string, unknown>>): RegistryCredentials | undefined {
  const { username, password, auth } = login
  const decoded = typeof auth === 'string' ? decode(auth) : ''
  const colon = decoded.indexOf(':')
  if (colon > 0) return { username: decoded.slice(0, colon), password: decoded.slice(colon + 1) }
  const isComplete = typeof username === 'string' && typeof password === 'string' && username !== ''
  return isComplete ? { username, password } : undefined
}

export function isInCredentialScope(
  scope: string,
  { registry, repository }: Pick<ImageReference, 'registry' | 'repository'>,
): boolean {
  const slash = scope.indexOf('/')
  const host = slash === -1 ? scope : scope.slice(0, slash)
  const path = slash === -1 ? '' : scope.slice(slash + 1)
  if (!`${repository}/`.startsWith(path)) return false
  if (registry === 'docker.io' && (host === 'index.docker.io' || host === 'registry-1.docker.io')) return true
  const [wanted = '', wantedPort] = host.split(':')
  const [found = '', foundPort] = registry.split(':')
  const patterns = wanted.split('.')
  const labels = found.split('.')
  return (
    wantedPort === foundPort &&
    patterns.length === labels.length &&
    patterns.every((pattern, index) => isMatch(pattern, labels[index] ?? ''))
  )
}

function isMatch(pattern: string, label: string): boolean {
  const pieces = pattern.split('*').map((piece) => piece.replace(/[.*+?^${}()|[\]\\]/g, '\\$&'))
  return new RegExp(`^${pieces.join('.*')}$`).test(label)
}

function parse(base64: string): Readonly<Record<string, unknown>> {
  try {
    return record(JSON.parse(decode(base64)))
  } catch {
    return {}
  }
}

/** Empty if the text is not base64. */
function decode(base64: string): string {
  try {
    return new TextDecoder().decode(fromBase64(base64))
  } catch {
    return ''
  }
}

/** Converts the field names to lower case, because Go's JSON decoder ignores their case. */
function fieldsOf(value: unknown): Readonly<Record<string, unknown>> {
  return Object.fromEntries(Object.entries(record(value)).map(([name, field]) => [name.toLowerCase(), field]))
}

function record(value: unknown): Readonly<Record<string, unknown>> {
  return typeof value === 'object' && value !== null ? Object.fromEntries(Object.entries(value)) : {}
}
