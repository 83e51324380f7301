/** kube-apiserver's authentication and authorization flags. */
import { type Command, InvalidArgumentError } from 'commander'
import {
  type AuthenticationOptions,
  type AuthorizerConfig,
  type IssuerConfig,
  parseAbacPolicies,
  parseAuthenticationConfiguration,
  parseAuthorizationConfiguration,
  plainModes,
  type WebhookConfig,
} from '../index.ts'
import { KubeconfigError } from '../../lib/client/index.ts'
import { readFlagFile } from '../../lib/component/flag-file.ts'
import { type SignMethod, signMethods } from '../../lib/platform/crypto.ts'
import type { Files } from '../../lib/platform/files.ts'
import { readKubeconfig } from '../../lib/component/api-access.ts'
import {
  parseBoolean,
  invalidFlag,
  parseDurationFlag,
  parseFlagValue,
} from '../../lib/component/component-flags.ts'

const authorizationModes = [...plainModes, 'ABAC', 'Webhook'] as const
type AuthorizationMode = (typeof authorizationModes)[number]

export interface AccessFlags {
  readonly anonymousAuth: boolean
  readonly authenticationConfig?: string
  readonly authenticationTokenWebhookCacheTtl: number
  readonly authenticationTokenWebhookConfigFile?: string
  readonly authenticationTokenWebhookVersion: WebhookConfig['version']
  readonly authorizationConfig?: string
  readonly authorizationMode?: readonly AuthorizationMode[]
  readonly authorizationPolicyFile?: string
  readonly authorizationWebhookCacheAuthorizedTtl: number
  readonly authorizationWebhookCacheUnauthorizedTtl: number
  readonly authorizationWebhookConfigFile?: string
  readonly authorizationWebhookVersion: WebhookConfig['version']
  readonly enableBootstrapTokenAuth?: boolean
  readonly oidcCaFile?: string
  readonly oidcClientId?: string
  readonly oidcGroupsClaim?: string
  readonly oidcGroupsPrefix?: string
  readonly oidcIssuerUrl?: string
  readonly oidcRequiredClaim?: readonly string[]
  readonly oidcSigningAlgs: readonly SignMethod[]
  readonly oidcUsernameClaim: string
  readonly oidcUsernamePrefix?: string
  readonly requestheaderAllowedNames: readonly string[]
  readonly requestheaderClientCaFile?: string
  readonly requestheaderExtraHeadersPrefix: readonly string[]
  readonly requestheaderGroupHeaders: readonly string[]
  readonly requestheaderUidHeaders: readonly string[]
  readonly requestheaderUsernameHeaders: readonly string[]
  readonly tokenAuthFile?: string
}

export function addAccessFlags(command: Command): Command {
  addTokenFlags(command)
  return command
    .option(
      '--requestheader-client-ca-file <file>',
      'CA that verifies the client certificates of front proxies',
    )
    .option(
      '--requestheader-allowed-names <name,…>',
      'allowed common names of front proxies (default: any)',
      words,
      [],
    )
    .option('--requestheader-username-headers <name,…>', 'request headers that carry the user name', words, [
      'X-Remote-User',
    ])
    .option('--requestheader-group-headers <name,…>', 'request headers that carry the groups', words, [
      'X-Remote-Group',
    ])
    .option('--requestheader-uid-headers <name,…>', 'request headers that carry the user UID', words, [])
    .option(
      '--requestheader-extra-headers-prefix <name,…>',
      'prefixes of request headers that carry extra user attributes',
      words,
      ['X-Remote-Extra-'],
    )
    .option('--authorization-mode <mode,…>', `${authorizationModes.join(', ')}; default Node, RBAC`, modes)
    .option('--authorization-config <file>', 'an AuthorizationConfiguration: modes, webhooks, conditions')
    .option('--authorization-policy-file <file>', 'ABAC policies, one JSON object per line')
    .option('--authorization-webhook-config-file <file>', 'kubeconfig of the authorization webhook')
    .option(
      '--authorization-webhook-version <v1|v1beta1>',
      'API version of the SubjectAccessReviews sent to the webhook',
      version,
      'v1beta1',
    )
    .option(
      '--authorization-webhook-cache-authorized-ttl <duration>',
      'how long to cache allowed responses',
      parseDurationFlag,
      300_000,
    )
    .option(
      '--authorization-webhook-cache-unauthorized-ttl <duration>',
      'how long to cache denied responses',
      parseDurationFlag,
      30_000,
    )
}

function addTokenFlags(command: Command): void {
  command
    .option(
      '--anonymous-auth [true|false]',
      'treat requests without credentials as system:anonymous',
      parseBoolean,
      true,
    )
    .option('--token-auth-file <file>', 'CSV file of static tokens: token,user,uid,"group1,group2"')
    .option(
      '--enable-bootstrap-token-auth [true|false]',
      'authenticate bootstrap tokens, which nodes use to join',
      parseBoolean,
    )
    .option(
      '--authentication-config <file>',
      'AuthenticationConfiguration file with JWT issuers and anonymous paths',
    )
    .option(
      '--authentication-token-webhook-config-file <file>',
      'kubeconfig of the token authentication webhook',
    )
    .option(
      '--authentication-token-webhook-version <v1|v1beta1>',
      'API version of the TokenReviews sent to the webhook',
      version,
      'v1beta1',
    )
    .option(
      '--authentication-token-webhook-cache-ttl <duration>',
      "how long to cache the webhook's responses",
      parseDurationFlag,
      120_000,
    )
    .option('--oidc-issuer-url <url>', 'URL of the OpenID Connect issuer')
    .option('--oidc-client-id <id>', 'required audience of ID tokens')
    .option('--oidc-ca-file <file>', "CA that verifies the issuer (default: the system's CAs)")
    .option('--oidc-username-claim <claim>', 'claim to use as the user name', 'sub')
    .option(
      '--oidc-username-prefix <text>',
      'prefix for user names, or - for none (default: the issuer URL and #)',
    )
    .option('--oidc-groups-claim <claim>', 'claim to use as the groups')
    .option('--oidc-groups-prefix <text>', 'prefix for group names')
    .option('--oidc-required-claim <key=value,…>', 'claims that an ID token must contain', words)
    .option('--oidc-signing-algs <name,…>', 'accepted signing algorithms', methods, ['RS256'])
}

function words(text: string): readonly string[] {
  return text.split(',').filter((word) => word !== '')
}

function modes(text: string): readonly AuthorizationMode[] {
  return text.split(',').map((name) => {
    const mode = authorizationModes.find((known) => known === name)
    if (mode) return mode
    throw new InvalidArgumentError(`expected one or more of ${authorizationModes.join(', ')}, found ${name}.`)
  })
}

function methods(text: string): readonly SignMethod[] {
  return text.split(',').map((name) => {
    const method = signMethods.find((known) => known === name && !known.startsWith('HS'))
    if (method) return method
    throw new InvalidArgumentError(`unsupported signing algorithm ${name}.`)
  })
}

function version(text: string): WebhookConfig['version'] {
  if (text === 'v1' || text === 'v1beta1') return text
  throw new InvalidArgumentError('expected v1 or v1beta1.')
}

/** The configuration that these flags produce, as plain data. */
export interface AccessOptions {
  readonly authentication: AuthenticationOptions
  readonly authorization: readonly AuthorizerConfig[]
}

/** Reads the files that the flags name. @throws CliError naming the invalid flag */
export async function readAccess(
  files: Files,
  flags: AccessFlags,
  ownIssuer: string,
): Promise<AccessOptions> {
  return {
    authentication: await readAuthentication(files, flags, ownIssuer),
    authorization: await readAuthorization(files, flags),
  }
}

async function readAuthentication(
  files: Files,
  flags: AccessFlags,
  ownIssuer: string,
): Promise<AuthenticationOptions> {
  const read = (flag: string, path: string | undefined) =>
    path === undefined ? undefined : readFlagFile(files, flag, path)
  const configText = read('--authentication-config', flags.authenticationConfig)
  if (configText !== undefined && flags.oidcIssuerUrl !== undefined)
    throw invalidFlag('--authentication-config', 'cannot be set together with --oidc-issuer-url')
  const config =
    configText === undefined
      ? undefined
      : parseFlagValue('--authentication-config', () =>
          parseAuthenticationConfiguration(configText, ownIssuer),
        )
  const { authenticationTokenWebhookConfigFile: webhookFile, authenticationTokenWebhookVersion } = flags
  const webhook =
    webhookFile === undefined
      ? undefined
      : await readWebhook(
          files,
          '--authentication-token-webhook-config-file',
          webhookFile,
          authenticationTokenWebhookVersion,
        )
  const cas = read('--requestheader-client-ca-file', flags.requestheaderClientCaFile)
  return {
    tokenFile: read('--token-auth-file', flags.tokenAuthFile),
    hasBootstrapTokens: flags.enableBootstrapTokenAuth,
    issuers: config?.issuers ?? oidcIssuers(flags, read('--oidc-ca-file', flags.oidcCaFile)),
    anonymousPaths: config?.anonymousPaths ?? (flags.anonymousAuth ? 'all' : []),
    webhook: webhook && { ...webhook, cacheTtlMs: flags.authenticationTokenWebhookCacheTtl },
    frontProxy:
      cas === undefined
        ? undefined
        : {
            authorities: cas,
            allowedNames: flags.requestheaderAllowedNames,
            usernameHeaders: flags.requestheaderUsernameHeaders,
            groupHeaders: flags.requestheaderGroupHeaders,
            uidHeaders: flags.requestheaderUidHeaders,
            extraHeaderPrefixes: flags.requestheaderExtraHeadersPrefix,
          },
  }
}

async function readAuthorization(files: Files, flags: AccessFlags): Promise<readonly AuthorizerConfig[]> {
  const { authorizationConfig, authorizationPolicyFile: policyFile } = flags
  const { authorizationMode, authorizationWebhookConfigFile: webhookFile } = flags
  if (authorizationConfig !== undefined) {
    if (authorizationMode ?? policyFile ?? webhookFile)
      throw invalidFlag('--authorization-config', 'cannot be combined with other authorization flags')
    return await readAuthorizers(files, authorizationConfig)
  }
  const chosen = authorizationMode ?? ['Node', 'RBAC']
  for (const [mode, flag, path] of [
    ['Webhook', webhookFlag, webhookFile],
    ['ABAC', policyFlag, policyFile],
  ] as const)
    if (chosen.includes(mode) !== (path !== undefined))
      throw invalidFlag(flag, `must be set together with --authorization-mode=…,${mode}`)
  const authorizers: AuthorizerConfig[] = []
  for (const type of chosen) {
    if (type === 'ABAC') {
      const text = readFlagFile(files, policyFlag, policyFile ?? '')
      authorizers.push({ type, policies: parseFlagValue(policyFlag, () => parseAbacPolicies(text)) })
    } else if (type === 'Webhook') {
      const version = flags.authorizationWebhookVersion
      authorizers.push({
        type,
        ...(await readWebhook(files, webhookFlag, webhookFile ?? '', version)),
        authorizedTtlMs: flags.authorizationWebhookCacheAuthorizedTtl,
        unauthorizedTtlMs: flags.authorizationWebhookCacheUnauthorizedTtl,
      })
    } else {
      authorizers.push({ type })
    }
  }
  return authorizers
}

const webhookFlag = '--authorization-webhook-config-file'
const policyFlag = '--authorization-policy-file'

/** Reads an AuthorizationConfiguration file. */
async function readAuthorizers(files: Files, path: string): Promise<readonly AuthorizerConfig[]> {
  const flag = '--authorization-config'
  const text = readFlagFile(files, flag, path)
  const authorizers: AuthorizerConfig[] = []
  for (const authorizer of parseFlagValue(flag, () => parseAuthorizationConfiguration(text))) {
    if (authorizer.type === 'Webhook') {
      const { kubeconfigFile, ...rules } = authorizer
      authorizers.push({ ...(await readWebhook(files, flag, kubeconfigFile, rules.version)), ...rules })
    } else {
      authorizers.push(authorizer)
    }
  }
  return authorizers
}

/** Reads a webhook's kubeconfig. @throws CliError naming the flag */
export async function readWebhook(
  files: Files,
  flag: string,
  path: string,
  reviewVersion: WebhookConfig['version'],
): Promise<WebhookConfig> {
  try {
    const { server, tls, token } = await readKubeconfig(files, flag, path)
    return { url: server, tls, bearerToken: token, version: reviewVersion }
  } catch (error) {
    if (error instanceof KubeconfigError) throw invalidFlag(flag, error.message)
    throw error
  }
}

function oidcIssuers(flags: AccessFlags, certificateAuthority: string | undefined): readonly IssuerConfig[] {
  const { oidcIssuerUrl: url, oidcClientId: clientId, oidcUsernameClaim: claim, oidcUsernamePrefix } = flags
  if (url === undefined && clientId === undefined) return []
  if (url === undefined || clientId === undefined)
    throw invalidFlag('--oidc-issuer-url', 'must be set together with --oidc-client-id')
  if (!url.startsWith('https://'))
    throw invalidFlag('--oidc-issuer-url', `must be an https URL, found ${url}`)
  const usual = claim === 'email' ? '' : `${url}#`
  const prefix = oidcUsernamePrefix === '-' ? '' : (oidcUsernamePrefix ?? usual)
  const rules = (flags.oidcRequiredClaim ?? []).map((pair) => {
    const at = pair.indexOf('=')
    if (at < 1) throw invalidFlag('--oidc-required-claim', `expected key=value, found ${pair}`)
    return { claim: pair.slice(0, at), requiredValue: pair.slice(at + 1) }
  })
  const groups = flags.oidcGroupsClaim
  return [
    {
      issuer: { url, certificateAuthority, audiences: [clientId] },
      claimValidationRules: rules,
      claimMappings: {
        username: { claim, prefix },
        ...(groups === undefined ? {} : { groups: { claim: groups, prefix: flags.oidcGroupsPrefix ?? '' } }),
      },
      signingAlgorithms: flags.oidcSigningAlgs,
    },
  ]
}
