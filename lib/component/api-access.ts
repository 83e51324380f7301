/**
 * The flags for connecting to the API: `--kubeconfig` provides credentials, and `--master` overrides the
 * server.
 */
import { type Command, InvalidArgumentError, Option } from 'commander'
import {
  type ApiClientConfig,
  createApiClient,
  type KubeconfigContext,
  KubeconfigError,
  parseKubeconfig,
  type PooledApiClient,
  type RateLimit,
} from '../client/index.ts'
import { CliError } from './cli-error.ts'
import { pathRelativeTo, readFlagFile } from './flag-file.ts'
import type { Files } from '../platform/files.ts'
import type { Platform } from '../platform/platform.ts'

/** Enough to saturate an apiserver; more would only wait in its queues. */
const inFlightMax = 64

export interface ApiAccessFlags {
  readonly kubeconfig: string
  readonly master?: readonly string[]
  readonly localMaster?: string
}

/** Adds `--kubeconfig`, `--master` and `--local-master`. */
export function addApiAccessFlags(
  command: Command,
  { isRequired }: { isRequired: boolean } = { isRequired: true },
): Command {
  return command
    .addOption(
      new Option(
        '--kubeconfig <file>',
        'kubeconfig with credentials and the API address',
      ).makeOptionMandatory(isRequired),
    )
    .option(
      '--master <url,…>',
      'apiservers to fail over between; overrides the address in the kubeconfig',
      parseServers,
    )
    .option('--local-master <url>', 'the one in --master that is on this machine; used whenever it is ready')
}

/** The API's addresses and the credentials for it. */
export interface ApiAccess {
  readonly servers: readonly string[]
  readonly localServer?: string | undefined
  readonly context: KubeconfigContext
  readonly rateLimit?: RateLimit | undefined
}

/** Reads the kubeconfig and applies `--master`. @throws CliError */
export async function readApiAccess(files: Files, flags: ApiAccessFlags): Promise<ApiAccess> {
  if (flags.localMaster !== undefined && !flags.master?.includes(flags.localMaster))
    throw new CliError({
      code: 'E_USAGE',
      message: `--local-master ${flags.localMaster} is not listed in --master`,
    })
  try {
    const context = await readKubeconfig(files, '--kubeconfig', flags.kubeconfig)
    return { servers: flags.master ?? [context.server], localServer: flags.localMaster, context }
  } catch (error) {
    if (!(error instanceof KubeconfigError)) throw error
    throw new CliError({
      code: 'E_COMPONENT',
      message: `cannot use the kubeconfig ${flags.kubeconfig}`,
      found: error.message,
      fixes: [{ command: 'skedia kubeconfig', why: "print the path of the cluster's kubeconfig" }],
      cause: error,
    })
  }
}

/** Creates a client with the kubeconfig's credentials. @throws CliError */
export async function apiClientFrom(
  platform: Platform,
  flags: ApiAccessFlags,
  userAgent: string,
): Promise<PooledApiClient> {
  return clientFromSettings(platform, await readApiAccess(platform.files, flags), userAgent)
}

/** Creates a client from settings that have already been read. */
export function clientFromSettings(
  platform: Platform,
  { servers, localServer, context, rateLimit }: ApiAccess,
  userAgent: string,
  tuning?: Pick<ApiClientConfig, 'http' | 'inFlightMax' | 'sharedInFlight' | 'probeAfterMs' | 'isEager'>,
): PooledApiClient {
  return createApiClient(platform, {
    servers,
    localServer,
    tls: context.tls,
    userAgent,
    rateLimit,
    inFlightMax,
    isEager: true,
    ...tuning,
    ...(context.token === undefined ? {} : { bearerToken: () => context.token ?? '' }),
  })
}

function parseServers(text: string): readonly string[] {
  const servers = text.split(',')
  for (const server of servers) {
    if (!/^https?:\/\/[^/]+$/.test(server))
      throw new InvalidArgumentError(`expected https://<ip>:<port>, found ${server}.`)
  }
  return servers
}

/** Paths in a kubeconfig are relative to its own directory. @throws CliError, KubeconfigError */
export function readKubeconfig(files: Files, flag: string, path: string): Promise<KubeconfigContext> {
  const readFile = (name: string) => readFlagFile(files, flag, pathRelativeTo(path, name))
  return parseKubeconfig(readFlagFile(files, flag, path), { readFile })
}
