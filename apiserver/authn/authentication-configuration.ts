/**
 * Parses the AuthenticationConfiguration (apiserver.config.k8s.io/v1, v1beta1) passed with
 * `--authentication-config`, which configures JWT issuers and anonymous access. Unknown fields are rejected
 * so that no security setting is silently ignored.
 * Source: k8s.io/apiserver pkg/apis/apiserver/validation.
 */
import { listAt, objectAt, fileTextAt } from '../../lib/api/meta/file-fields.ts'
import { parseConfigurationFile } from '../configuration-file.ts'
import type { ClaimMappings, ClaimRule, ClaimSource } from './claims.ts'
import type { IssuerConfig } from './oidc-tokens.ts'

export interface AuthenticationConfiguration {
  readonly issuers: readonly IssuerConfig[]
  /** The paths that allow anonymous requests. If undefined, `--anonymous-auth` applies. */
  readonly anonymousPaths?: 'all' | readonly string[] | undefined
}

const issuersMax = 64

/**
 * @param ownIssuer the issuer of ServiceAccount tokens
 * @throws Error naming the invalid field
 */
export function parseAuthenticationConfiguration(
  text: string,
  ownIssuer: string,
): AuthenticationConfiguration {
  const root = parseConfigurationFile(text, 'AuthenticationConfiguration', ['jwt', 'anonymous'])
  const issuers = listAt(root['jwt'], 'jwt').map((item, index) => issuerAt(item, `jwt[${index}]`, ownIssuer))
  if (issuers.length > issuersMax) throw new Error(`jwt: at most ${issuersMax} issuers`)
  const urls = issuers.flatMap(({ issuer }) => [issuer.url, issuer.discoveryURL].filter(Boolean))
  const duplicate = urls.find((url, index) => urls.indexOf(url) < index)
  if (duplicate !== undefined) throw new Error(`jwt: ${duplicate} is duplicated`)
  const anonymous = root['anonymous']
  return { issuers, ...(anonymous === undefined ? {} : { anonymousPaths: anonymousAt(anonymous) }) }
}

function anonymousAt(value: unknown): 'all' | readonly string[] {
  const { enabled, conditions } = objectAt(value, 'anonymous', ['enabled', 'conditions'])
  const paths = listAt(conditions, 'anonymous.conditions').map((item, index) =>
    fileTextAt(
      objectAt(item, `anonymous.conditions[${index}]`, ['path'])['path'],
      `anonymous.conditions[${index}].path`,
    ),
  )
  if (enabled !== true) {
    if (paths.length > 0)
      throw new Error('anonymous.conditions: enabled must be true when conditions are set')
    return []
  }
  return paths.length === 0 ? 'all' : paths
}

function issuerAt(value: unknown, at: string, ownIssuer: string): IssuerConfig {
  const fields = objectAt(value, at, [
    'issuer',
    'claimValidationRules',
    'claimMappings',
    'userValidationRules',
  ])
  const rules = (field: string, allowed: readonly string[]) =>
    listAt(fields[field], `${at}.${field}`).map((item, index) =>
      ruleAt(item, `${at}.${field}[${index}]`, allowed),
    )
  return {
    issuer: locationAt(fields['issuer'], `${at}.issuer`, ownIssuer),
    claimValidationRules: rules('claimValidationRules', ['claim', 'requiredValue', 'expression', 'message']),
    claimMappings: mappingsAt(fields['claimMappings'], `${at}.claimMappings`),
    userValidationRules: rules('userValidationRules', ['expression', 'message']),
  }
}

function locationAt(value: unknown, at: string, ownIssuer: string): IssuerConfig['issuer'] {
  const fields = objectAt(value, at, [
    'url',
    'discoveryURL',
    'certificateAuthority',
    'audiences',
    'audienceMatchPolicy',
  ])
  const url = secureUrl(fields['url'], `${at}.url`)
  if (url === ownIssuer) throw new Error(`${at}.url: ${url} is the issuer of ServiceAccount tokens`)
  const audiences = listAt(fields['audiences'], `${at}.audiences`).map((item, index) =>
    fileTextAt(item, `${at}.audiences[${index}]`),
  )
  if (audiences.length === 0) throw new Error(`${at}.audiences: at least one is required`)
  const policy = fields['audienceMatchPolicy'] ?? ''
  if (policy !== 'MatchAny' && (policy !== '' || audiences.length > 1))
    throw new Error(`${at}.audienceMatchPolicy: must be MatchAny for several audiences`)
  const ca = fields['certificateAuthority']
  return {
    url,
    audiences,
    ...(fields['discoveryURL'] === undefined
      ? {}
      : { discoveryURL: secureUrl(fields['discoveryURL'], `${at}.discoveryURL`) }),
    ...(ca === undefined ? {} : { certificateAuthority: fileTextAt(ca, `${at}.certificateAuthority`) }),
  }
}

function mappingsAt(value: unknown, at: string): ClaimMappings {
  const fields = objectAt(value, at, ['username', 'groups', 'uid', 'extra'])
  const extra = listAt(fields['extra'], `${at}.extra`).map((item, index) => {
    const fieldPath = `${at}.extra[${index}]`
    const { key, valueExpression } = objectAt(item, fieldPath, ['key', 'valueExpression'])
    const name = fileTextAt(key, `${fieldPath}.key`)
    if (!/^[a-z0-9.-]+\.[a-z0-9.-]+\/[a-z0-9._~-]+$/.test(name) || /(^|\.)(kubernetes|k8s)\.io\//.test(name))
      throw new Error(
        `${fieldPath}.key: must be a lower-case path prefixed with your own domain, such as example.com/role`,
      )
    return { key: name, valueExpression: fileTextAt(valueExpression, `${fieldPath}.valueExpression`) }
  })
  const source = (field: string, hasPrefix: boolean) =>
    fields[field] === undefined ? undefined : sourceAt(fields[field], `${at}.${field}`, hasPrefix)
  const username = source('username', true)
  if (!username) throw new Error(`${at}.username: claim or expression is required`)
  return { username, groups: source('groups', true), uid: source('uid', false), extra }
}

function sourceAt(value: unknown, at: string, hasPrefix: boolean): ClaimSource | undefined {
  const allowed = ['claim', 'expression', ...(hasPrefix ? ['prefix'] : [])]
  const { claim, prefix, expression } = objectAt(value, at, allowed)
  if (!claim && !expression) return undefined
  if (claim && expression) throw new Error(`${at}: claim and expression can't both be set`)
  if (expression) {
    if (prefix !== undefined) throw new Error(`${at}.prefix: can't be set with an expression`)
    return { expression: fileTextAt(expression, `${at}.expression`) }
  }
  if (hasPrefix && typeof prefix !== 'string')
    throw new Error(`${at}.prefix: is required with a claim; "" for none`)
  return { claim: fileTextAt(claim, `${at}.claim`), ...(typeof prefix === 'string' ? { prefix } : {}) }
}

function ruleAt(value: unknown, at: string, allowed: readonly string[]): ClaimRule {
  const fields = objectAt(value, at, allowed)
  if (!fields['claim'] === !fields['expression'])
    throw new Error(
      `${at}: ${allowed.includes('claim') ? 'exactly one of claim and expression' : 'expression'} is required`,
    )
  const given = Object.entries(fields).filter(([, text]) => text !== undefined)
  return Object.fromEntries(given.map(([field, text]) => [field, fileTextAt(text, `${at}.${field}`, true)]))
}

function secureUrl(value: unknown, at: string): string {
  const url = fileTextAt(value, at)
  if (!/^https:\/\/[^/?#@\s]+(\/[^?#\s]*)?$/.test(url))
    throw new Error(`${at}: must be an https URL without user, query and fragment, found ${url}`)
  return url
}
