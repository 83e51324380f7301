/**
 * The flags by which a verb says which cluster it means, and the powers and the cluster that follow from
 * them.
 */
import { type Command, InvalidArgumentError } from 'commander'
import { type FoundCluster, findCluster } from '../../cluster/location.ts'
import type { Shell } from '../../cluster/shell.ts'
import { createNodePlatform } from '../../platform/node/platform.ts'
import type { Platform } from '../../platform/platform.ts'

export interface ClusterFlags {
  readonly name?: string
  readonly dir?: string
}

/** Adds `--name` and `--dir`. */
export function addClusterFlags(command: Command): Command {
  return command
    .option('--name <name>', 'which cluster (default: skedia)')
    .option('--dir <path>', 'the directory of the cluster, where it is not the usual one')
}

/** The cluster that the flags name, and powers to reach it. @throws CliError E_NO_CLUSTER */
export function openCluster(
  shell: Shell,
  flags: ClusterFlags,
): { readonly platform: Platform; readonly found: FoundCluster } {
  const platform = createNodePlatform({ component: 'cli', logLevel: 'silent' })
  return { platform, found: findCluster(shell, platform.files, flags) }
}

/** A parser for a flag's value. */
export function wholeNumber(min: number, max: number): (text: string) => number {
  return (text) => {
    const number = Number(text)
    if (/^\d+$/.test(text) && number >= min && number <= max) return number
    throw new InvalidArgumentError(`expected a whole number from ${min} to ${max}.`)
  }
}
