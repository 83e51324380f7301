/**
 * kube-apiserver's flags about who callers are and what they may do, read into the API server's
 * configuration. A flag that needs another one says so.
 */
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
} from '../../apiserver/index.ts'
import { KubeconfigError } from '../../client/index.ts'
import { CliError } from '../../cluster/cli-error.ts'
import { readFlagFile } from '../../cluster/flag-file.ts'
import { messageOf } from '../../platform/assert.ts'
import { type SignMethod, signMethods } from '../../platform/crypto.ts'
import type { Files } from '../../platform/files.ts'
import { readKubeconfig } from './api-access.ts'
import { parseBoolean, wrong, parseDurationFlag } from './component-flags.ts'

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

/** Adds all of them. */
export function addAccessFlags(command: Command): Command {
  addTokenFlags(command)
  return command
    .option('--requestheader-client-ca-file <file>', 'who issues the certificates of front proxies')
    .option('--requestheader-allowed-names <name,…>', 'common names of front proxies; none: any', words, [])
    .option('--requestheader-username-headers <name,…>', 'where a front proxy names the user', words, [
      'X-Remote-User',
    ])
    .option('--requestheader-group-headers <name,…>', '… its groups', words, ['X-Remote-Group'])
    .option('--requestheader-uid-headers <name,…>', '… its uid', words, [])
    .option('--requestheader-extra-headers-prefix <name,…>', '… and the rest', words, ['X-Remote-Extra-'])
    .option('--authorization-mode <mode,…>', `${authorizationModes.join(', ')}; default Node, RBAC`, modes)
    .option('--authorization-config <file>', 'an AuthorizationConfiguration: modes, webhooks, conditions')
    .option('--authorization-policy-file <file>', 'the policies of mode ABAC, one a line')
    .option('--authorization-webhook-config-file <file>', 'a kubeconfig that says whom mode Webhook asks')
    .option(
      '--authorization-webhook-version <v1|v1beta1>',
      'of the reviews that are sent',
      version,
      'v1beta1',
    )
    .option(
      '--authorization-webhook-cache-authorized-ttl <duration>',
      'how long a yes holds',
      parseDurationFlag,
      300_000,
    )
    .option(
      '--authorization-webhook-cache-unauthorized-ttl <duration>',
      'how long a no holds',
      parseDurationFlag,
      30_000,
    )
}

function addTokenFlags(command: Command): void {
  command
    .option(
      '--anonymous-auth [true|false]',
      'callers without credentials are system:anonymous',
      parseBoolean,
      true,
    )
    .option('--token-auth-file <file>', 'lines of token,user,uid,"group1,group2"')
    .option(
      '--enable-bootstrap-token-auth [true|false]',
      'Secrets of type bootstrap.kubernetes.io/token let nodes join',
      parseBoolean,
    )
    .option(
      '--authentication-config <file>',
      'an AuthenticationConfiguration: issuers of tokens, anonymous paths',
    )
    .option(
      '--authentication-token-webhook-config-file <file>',
      'a kubeconfig that says who knows other tokens',
    )
    .option(
      '--authentication-token-webhook-version <v1|v1beta1>',
      'of the reviews that are sent',
      version,
      'v1beta1',
    )
    .option(
      '--authentication-token-webhook-cache-ttl <duration>',
      'how long an answer holds',
      parseDurationFlag,
      120_000,
    )
    .option('--oidc-issuer-url <url>', 'an OpenID issuer whose ID tokens are taken')
    .option('--oidc-client-id <id>', 'for whom its tokens have to be')
    .option('--oidc-ca-file <file>', "who issues the issuer's certificate; default: the system's authorities")
    .option('--oidc-username-claim <claim>', 'the claim with the user name', 'sub')
    .option('--oidc-username-prefix <text>', 'before user names; default: the issuer and #, - for none')
    .option('--oidc-groups-claim <claim>', 'the claim with the groups')
    .option('--oidc-groups-prefix <text>', 'before groups')
    .option('--oidc-required-claim <key=value,…>', 'claims that a token has to have', words)
    .option('--oidc-signing-algs <name,…>', 'how tokens may be signed', methods, ['RS256'])
}

function words(text: string): readonly string[] {
  return text.split(',').filter((word) => word !== '')
}

function modes(text: string): readonly AuthorizationMode[] {
  return text.split(',').map((name) => {
    const mode = authorizationModes.find((known) => known === name)
    if (mode) return mode
    throw new InvalidArgumentError(`expected some of ${authorizationModes.join(', ')}, found ${name}.`)
  })
}

function methods(text: string): readonly SignMethod[] {
  return text.split(',').map((name) => {
    const method = signMethods.find((known) => known === name && !known.startsWith('HS'))
    if (method) return method
    throw new InvalidArgumentError(`${name} is no way to sign that is known.`)
  })
}

function version(text: string): WebhookConfig['version'] {
  if (text === 'v1' || text === 'v1beta1') return text
  throw new InvalidArgumentError('expected v1 or v1beta1.')
}

/** The part of the API server's configuration that these flags say. Plain data. */
export interface AccessOptions {
  readonly authentication: AuthenticationOptions
  readonly authorization: readonly AuthorizerConfig[]
}

/** Reads the files that are named. @throws CliError naming the flag that is wrong */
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
    throw wrong('--authentication-config', 'cannot be set together with --oidc-issuer-url')
  const config =
    configText === undefined
      ? undefined
      : parsed('--authentication-config', () => parseAuthenticationConfiguration(configText, ownIssuer))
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
  const authorities = read('--requestheader-client-ca-file', flags.requestheaderClientCaFile)
  return {
    tokenFile: read('--token-auth-file', flags.tokenAuthFile),
    hasBootstrapTokens: flags.enableBootstrapTokenAuth,
    issuers: config?.issuers ?? oidcIssuers(flags, read('--oidc-ca-file', flags.oidcCaFile)),
    anonymousPaths: config?.anonymousPaths ?? (flags.anonymousAuth ? 'all' : []),
    webhook: webhook && { ...webhook, cacheTtlMs: flags.authenticationTokenWebhookCacheTtl },
    frontProxy:
      authorities === undefined
        ? undefined
        : {
            authorities,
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
      throw wrong('--authorization-config', 'says it all: the other flags of authorization do not go with it')
    return await readAuthorizers(files, authorizationConfig)
  }
  const chosen = authorizationMode ?? ['Node', 'RBAC']
  for (const [mode, flag, path] of [
    ['Webhook', webhookFlag, webhookFile],
    ['ABAC', policyFlag, policyFile],
  ] as const)
    if (chosen.includes(mode) !== (path !== undefined))
      throw wrong(flag, `goes with --authorization-mode=…,${mode}, and that with it`)
  const authorizers: AuthorizerConfig[] = []
  for (const type of chosen) {
    if (type === 'ABAC') {
      const text = readFlagFile(files, policyFlag, policyFile ?? '')
      authorizers.push({ type, policies: parsed(policyFlag, () => parseAbacPolicies(text)) })
    } else if (type === 'Webhook') {
      const version = flags.authorizationWebhookVersion
      authorizers.push({
        type,
        ...(await readWebhook(files, webhookFlag, webhookFile ?? '', version)),
        allowedTtlMs: flags.authorizationWebhookCacheAuthorizedTtl,
        refusedTtlMs: flags.authorizationWebhookCacheUnauthorizedTtl,
      })
    } else authorizers.push({ type })
  }
  return authorizers
}

const webhookFlag = '--authorization-webhook-config-file'
const policyFlag = '--authorization-policy-file'

/** Those of an AuthorizationConfiguration. */
async function readAuthorizers(files: Files, path: string): Promise<readonly AuthorizerConfig[]> {
  const flag = '--authorization-config'
  const text = readFlagFile(files, flag, path)
  const authorizers: AuthorizerConfig[] = []
  for (const authorizer of parsed(flag, () => parseAuthorizationConfiguration(text))) {
    if (authorizer.type === 'Webhook') {
      const { kubeconfigFile, ...rules } = authorizer
      authorizers.push({ ...(await readWebhook(files, flag, kubeconfigFile, rules.version)), ...rules })
    } else authorizers.push(authorizer)
  }
  return authorizers
}

/** The server that the kubeconfig behind a flag names. @throws CliError naming the flag */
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
    if (error instanceof KubeconfigError) throw wrong(flag, error.message)
    throw error
  }
}

function oidcIssuers(flags: AccessFlags, certificateAuthority: string | undefined): readonly IssuerConfig[] {
  const { oidcIssuerUrl: url, oidcClientId: clientId, oidcUsernameClaim: claim, oidcUsernamePrefix } = flags
  if (url === undefined && clientId === undefined) return []
  if (url === undefined || clientId === undefined)
    throw wrong('--oidc-issuer-url', 'and --oidc-client-id go together')
  if (!url.startsWith('https://')) throw wrong('--oidc-issuer-url', `must be an https URL, found ${url}`)
  const usual = claim === 'email' ? '' : `${url}#`
  const prefix = oidcUsernamePrefix === '-' ? '' : (oidcUsernamePrefix ?? usual)
  const rules = (flags.oidcRequiredClaim ?? []).map((pair) => {
    const at = pair.indexOf('=')
    if (at < 1) throw wrong('--oidc-required-claim', `expected key=value, found ${pair}`)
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

/** What `read` gives. @throws CliError naming the flag, for whatever it throws */
export function parsed<T>(flag: string, read: () => T): T {
  try {
    return read()
  } catch (error) {
    throw error instanceof CliError ? error : wrong(flag, messageOf(error))
  }
}
