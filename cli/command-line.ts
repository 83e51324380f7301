/** The parser of one verb's command line, for running it, for its help and for completion. */
import { Command } from 'commander'
import type { Output } from '../cluster/shell.ts'
import { examples } from './examples.ts'
import type { Run, SubcommandEntry } from './subcommand.ts'

/**
 * Loads the verb. Its `parse` throws CommanderError instead of ending the process, and calls `choose` on
 * success.
 */
export async function commandOf(
  entry: SubcommandEntry,
  stdout: Output,
  choose: (run: Run) => void,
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
