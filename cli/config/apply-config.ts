/** Combines `--config` with the command line, and keeps the parts that apply to this machine. */
import { CommanderError, type OptionValues } from 'commander'
import {
  type ClusterFile,
  clusterPaths,
  type MachineRole,
  parseClusterFile,
} from '../../cluster/definition/cluster-file.ts'
import { argumentsOf, nodeArgsOf } from '../../cluster/definition/extra-args.ts'
import type { UpOptions } from '../../cluster/options/up-options.ts'
import { absolute, dirForUp } from '../../cluster/state/directory/location.ts'
import type { Shell } from '../../cluster/host/shell.ts'
import { isLocalAddress } from '../../cluster/machines/machine-options.ts'
import { CliError } from '../../lib/component/cli-error.ts'
import { quoted } from '../../lib/platform/encoding/shell-words.ts'
import { FilesError } from '../../lib/platform/files.ts'
import { isPipedInput } from '../../lib/platform/node/piped-input.ts'
import { createNodePlatform } from '../../lib/platform/node/platform.ts'
import type { Platform } from '../../lib/platform/platform.ts'
import type { Subcommand } from '../subcommand.ts'
import { checkApiserverArgs, checkOwnPorts, parserOf } from './config-extra-args.ts'
import { type ClusterConfigFile, parseClusterConfig } from './config-file.ts'
import type { NodeEntry } from './config-nodes.ts'
import { ConfigError } from './config-values.ts'

export type Configured = Pick<
  UpOptions,
  'extraArgs' | 'ranges' | 'nodeIdentities' | 'configKeys' | 'advertiseAddress'
>

/** Options that the cluster decides for a machine that joins it. */
export const clusterWideKeys = [
  'machines',
  'members',
  'minimal',
  'kubernetesVersion',
  'apiservers',
  'nodes',
  'fakeNodes',
  'basePort',
  'ipFamily',
  'runtime',
  'restore',
  'ephemeral',
]
const controlPlaneKey = /^(backup|etcd|schedulerConfig|tlsSan)/

/**
 * Returns the flags of `up`. Those in `shell.args` override those of the configuration file.
 * @param joiningRole set by `skedia join`
 * @throws CliError
 */
export async function applyConfig<Flags extends OptionValues>(
  shell: Shell,
  up: Subcommand,
  { config, joiningRole }: { readonly config: string; readonly joiningRole?: MachineRole },
): Promise<Flags & Configured> {
  const platform = createNodePlatform({ component: 'cli', logLevel: 'silent' })
  const path = absolute(shell, config)
  try {
    const base = {
      directory: isPipedInput(path) ? shell.cwd : path.slice(0, path.lastIndexOf('/')),
      home: shell.env['HOME'],
    }
    const file = await parseClusterConfig(platform.files.readText(path), up, base)
    const existing = clusterAt(
      platform,
      dirForUp(
        shell,
        platform.files,
        merge<Flags>(shell, up, file, () => true),
      ),
    )
    const role = joiningRole ?? existing?.machine?.role
    // The key `restore` only gives a new cluster its initial content. It must not replace the data of an
    // existing cluster.
    const applies = (key: string): boolean =>
      !(role && clusterWideKeys.includes(key)) &&
      !(role === 'worker' && controlPlaneKey.test(key)) &&
      !(existing && key === 'restore')
    const flags = merge<Flags>(shell, up, file, applies)
    const extraArgs = role === 'worker' && file.extraArgs ? nodeArgsOf(file.extraArgs) : file.extraArgs
    if (extraArgs?.apiserver) await checkApiserverArgs(argumentsOf(extraArgs.apiserver))
    const configKeys = [...file.options.keys(), ...(extraArgs ? ['extraArgs'] : [])]
    const address: string | undefined = flags['advertiseAddress']
    if (extraArgs && !(role ?? address ?? existing?.machine ?? file.nodes?.[0]?.address))
      checkOwnPorts(extraArgs, {
        members:
          flags['machines'] ?? flags['members'] ?? (flags['minimal'] ? 1 : (existing?.shape?.members ?? 3)),
        replicas: flags['machines'] ?? (flags['minimal'] ? 1 : (existing?.shape?.replicas ?? 2)),
      })
    const nodes =
      file.nodes &&
      (await nodesOf(platform, file.nodes, { address, existing, isMachine: Boolean(role ?? address) }))
    const count = nodes && role === undefined ? { nodes: flags['nodes'] ?? nodes.nodeIdentities?.length } : {}
    return { ...flags, extraArgs, ranges: file.ranges, configKeys, ...nodes, ...count }
  } catch (cause) {
    if (!(cause instanceof ConfigError || cause instanceof FilesError || cause instanceof CommanderError))
      throw cause
    throw new CliError({
      code: 'E_USAGE',
      message: `cannot use the configuration ${path}`,
      found: cause.message.replace(/^error: /, ''),
      fixes: [{ command: `$EDITOR ${quoted(path)}`, why: 'docs/guides/configuration.md lists the keys' }],
      cause,
    })
  }
}

/**
 * Merges the file's options with the command line. A flag on the command line replaces the file's value, even
 * if the flag is repeatable.
 */
function merge<Flags extends OptionValues>(
  shell: Shell,
  up: Subcommand,
  { options }: ClusterConfigFile,
  applies: (key: string) => boolean,
): Flags {
  const own = shell.args.slice(1)
  const given = parserOf(up).parse(own, { from: 'user' })
  const isUsed = (key: string) => applies(key) && given.getOptionValueSource(key) !== 'cli'
  const args = [...options].filter(([key]) => isUsed(key)).flatMap(([, values]) => values)
  return parserOf(up)
    .parse([...args, ...own], { from: 'user' })
    .opts<Flags>()
}

/** Undefined if `dir` has no cluster. A damaged file gives an empty object, and `up` reports it later. */
function clusterAt({ files }: Platform, dir: string): Partial<ClusterFile> | undefined {
  const path = clusterPaths(dir).clusterFile
  try {
    return files.exists(path) ? parseClusterFile(files.readText(path)) : undefined
  } catch {
    return {}
  }
}

/**
 * Selects the file's node entries for this machine. In a cluster of several machines, that is the entry with
 * this machine's address.
 * @throws ConfigError
 */
async function nodesOf(
  platform: Platform,
  entries: readonly NodeEntry[],
  {
    address,
    existing,
    isMachine,
  }: {
    readonly address: string | undefined
    readonly existing: Partial<ClusterFile> | undefined
    readonly isMachine: boolean
  },
): Promise<Configured> {
  if (entries[0]?.address === undefined) {
    if (isMachine && entries.length !== 1)
      throw new ConfigError("nodes: on several machines, give each node its machine's address")
    return { nodeIdentities: entries }
  }
  for (const { address: own = '', ...identity } of entries) {
    const isThisMachine = address === undefined ? await isLocalAddress(platform, own) : address === own
    if (isThisMachine)
      // Advertise the address only if it is new, because `--advertise-address` also issues join tokens.
      return {
        nodeIdentities: [identity],
        ...(own === existing?.machine?.address ? {} : { advertiseAddress: own }),
      }
  }
  throw new ConfigError(
    `nodes: none has ${address === undefined ? 'an address of this machine' : `the address ${address}`}`,
  )
}
