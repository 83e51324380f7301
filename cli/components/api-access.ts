/** How components reach the API: `--kubeconfig` for who they are, `--master` for where the apiservers are. */
import { type Command, InvalidArgumentError, Option } from 'commander'
import {
  type ApiClient,
  type ApiClientConfig,
  createApiClient,
  type KubeconfigContext,
  KubeconfigError,
  parseKubeconfig,
  type RateLimit,
} from '../../client/index.ts'
import { CliError } from '../../cluster/cli-error.ts'
import { readFlagFile } from '../../cluster/flag-file.ts'
import type { Files } from '../../platform/files.ts'
import { createNodeFiles } from '../../platform/node/files.ts'
import type { Platform } from '../../platform/platform.ts'

/** Enough to saturate an apiserver; more would only wait in its queues. */
const inFlightMax = 64

export interface ApiAccessFlags {
  readonly kubeconfig: string
  readonly master?: readonly string[]
}

/** Adds `--kubeconfig` and `--master`. */
export function addApiAccessFlags(
  command: Command,
  { isRequired }: { isRequired: boolean } = { isRequired: true },
): Command {
  return command
    .addOption(
      new Option('--kubeconfig <file>', 'credentials, and the address of the API').makeOptionMandatory(
        isRequired,
      ),
    )
    .option(
      '--master <url,…>',
      'apiservers, tried in turn; overrides the address in the kubeconfig',
      parseServers,
    )
}

/** How to reach the API, and as whom. */
export interface ApiAccess {
  readonly servers: readonly string[]
  readonly context: KubeconfigContext
  readonly rateLimit?: RateLimit | undefined
}

/** What the flags name, read. @throws CliError */
export async function readApiAccess(flags: ApiAccessFlags): Promise<ApiAccess> {
  try {
    const context = await readKubeconfig(createNodeFiles(), '--kubeconfig', flags.kubeconfig)
    return { servers: flags.master ?? [context.server], context }
  } catch (error) {
    if (!(error instanceof KubeconfigError)) throw error
    throw new CliError({
      code: 'E_COMPONENT',
      message: `cannot use the kubeconfig ${flags.kubeconfig}`,
      found: error.message,
      fixes: [{ command: 'skedia kubeconfig', why: 'the path of one that works' }],
      cause: error,
    })
  }
}

/** A client with the identity of the kubeconfig. @throws CliError */
export async function apiClientFrom(
  platform: Platform,
  flags: ApiAccessFlags,
  userAgent: string,
): Promise<ApiClient> {
  return clientOf(platform, await readApiAccess(flags), userAgent)
}

/** The same for what has been read already. */
export function clientOf(
  platform: Platform,
  { servers, context, rateLimit }: ApiAccess,
  userAgent: string,
  tuning?: Pick<ApiClientConfig, 'http' | 'inFlightMax' | 'probeAfterMs'>,
): ApiClient {
  return createApiClient(platform, {
    servers,
    tls: context.tls,
    userAgent,
    rateLimit,
    inFlightMax,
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
  const directory = path.slice(0, path.lastIndexOf('/') + 1)
  const readFile = (name: string) => readFlagFile(files, flag, name.startsWith('/') ? name : directory + name)
  return parseKubeconfig(readFlagFile(files, flag, path), { readFile })
}
