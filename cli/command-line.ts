/** Builds a command's parser, which also provides its help and completion. */
import { Command } from 'commander'
import type { Output } from '../cluster/host/shell.ts'
import { examples } from './examples.ts'
import type { RunSubcommand, SubcommandEntry } from './subcommand.ts'

/** Loads the command. Its `parse` calls `choose` on success, and throws CommanderError instead of exiting. */
export async function commandOf(
  entry: SubcommandEntry,
  stdout: Output,
  choose: (run: RunSubcommand) => void,
): Promise<Command> {
  const command = new Command(`skedia ${entry.name}`)
    .description(entry.summary)
    .exitOverride()
    .allowExcessArguments(false)
    .showSuggestionAfterError(true)
    .configureHelp({ helpWidth: 110 })
    .configureOutput({ writeOut: (text) => stdout.write(text), writeErr: () => {} })
  const subcommand = await entry.load()
  subcommand.define(command, choose)
  for (const child of command.commands) child.exitOverride().copyInheritedSettings(command)
  const own = examples.filter(([line]) => line.split(' ')[1] === entry.name)
  const texts = own.map(([line, meaning]) => `  # ${meaning}\n  ${line}`)
  if (own.length > 0) command.addHelpText('afterAll', `\nExamples:\n${texts.join('\n\n')}`)
  return command
}
