/**
 * `skedia completion <shell>`: prints a script that calls `skedia completion words -- …` on every Tab. The
 * candidates come from the command definitions. If there are none, the shell completes file names.
 */
import type { Command } from 'commander'
import { exitCodes } from '../../lib/component/cli-error.ts'
import { allClusters } from '../../cluster/state/directory/location.ts'
import type { Shell } from '../../cluster/host/shell.ts'
import { isDefined } from '../../lib/platform/narrowing.ts'
import { createNodeFiles } from '../../lib/platform/node/files.ts'
import { commandOf } from '../command-line.ts'
import type { Subcommand, SubcommandEntry } from '../subcommand.ts'

const scripts = {
  bash: [
    '_skedia() { COMPREPLY=($("$1" completion words -- "${COMP_WORDS[@]:1:COMP_CWORD}")); }',
    'complete -o default -F _skedia skedia',
  ],
  fish: [
    'function __skedia_words',
    '  set -l typed (commandline -opc)',
    '  set -l current (commandline -ct)',
    '  skedia completion words -- $typed[2..] "$current" | string match "*"; or __fish_complete_path "$current"',
    'end',
    "complete -c skedia -f -a '(__skedia_words)'",
  ],
  zsh: [
    '_skedia() { compadd -- $("$words[1]" completion words -- "${(@)words[2,CURRENT]}") || _files; }',
    'compdef _skedia skedia',
  ],
}

/** Takes the catalog as an argument to avoid an import cycle. */
export function completion(catalog: readonly SubcommandEntry[]): Subcommand {
  return {
    define: (command, choose) => {
      for (const [name, lines] of Object.entries(scripts))
        command
          .command(name)
          .description(`print the script for ${name}`)
          .action(() => choose(async (shell) => print(shell, lines)))
      command.command('words [typed...]', { hidden: true }).action((typed: readonly string[]) =>
        choose(async (shell) => {
          const words = new Set(await wordsAfter(shell, catalog, typed))
          return print(
            shell,
            [...words].filter((word) => word.startsWith(typed.at(-1) ?? '')),
          )
        }),
      )
    },
  }
}

function print(shell: Shell, lines: readonly string[]): number {
  shell.stdout.write(lines.map((line) => `${line}\n`).join(''))
  return exitCodes.ok
}

/** Returns the completions for the last word of `typed`. */
async function wordsAfter(
  shell: Shell,
  catalog: readonly SubcommandEntry[],
  typed: readonly string[],
): Promise<readonly string[]> {
  const before = typed.slice(0, -1)
  if (before.length === 0) return catalog.map(({ name }) => name)
  const entry = catalog.find(({ name }) => name === before[0])
  if (entry === undefined) return []
  const subcommand = await commandOf(entry, shell.stdout, () => {})
  const command = subcommand.commands.find((child) => child.name() === before[1]) ?? subcommand
  const option = command.options.find(
    ({ long, short, required }) => required && [long, short].includes(before.at(-1)),
  )
  if (option?.long === '--name' && entry.group !== 'Single components')
    return allClusters(shell, createNodeFiles()).map(({ cluster }) => cluster.name)
  if (option !== undefined) return option.argChoices ?? []
  const help = command.createHelp()
  if (typed.at(-1)?.startsWith('-'))
    return help
      .visibleOptions(command)
      .map(({ long }) => long)
      .filter(isDefined)
  return [...help.visibleCommands(command).map((child) => child.name()), ...argumentWords(shell, command)]
}

function argumentWords(shell: Shell, command: Command): readonly string[] {
  const [argument] = command.registeredArguments
  const meaning = argument?.name()
  if (meaning !== 'target' && meaning !== 'targets') return argument?.argChoices ?? []
  const processes = allClusters(shell, createNodeFiles()).flatMap(({ cluster }) => cluster.processes)
  const roles = ['leader', 'follower', 'apiserver', 'scheduler', 'controller-manager']
  return [...roles, ...processes.map(({ name }) => name)]
}
