/** Renders `docs/reference/cli.md` from the help text of every command. */
import type { Command, Option } from 'commander'
import { catalog } from '../cli/catalog.ts'
import { commandOf } from '../cli/command-line.ts'

/** An option that this many commands have, with the same description, is described only once. */
const sharedMin = 3

export async function cliReference(): Promise<string> {
  const written: string[] = []
  const output = { isTty: false, columns: () => 110, write: (text: string) => void written.push(text) }
  const commands = await Promise.all(catalog.map((entry) => commandOf(entry, output, () => {})))
  const shared = sharedOptions(commands.flatMap(withChildren))
  const blockOf = (command: Command): string => {
    const isShared = (option: Option): boolean => shared.get(option.long) === rowOf(command, option)
    const names = optionsOf(command).flatMap((option) => (isShared(option) ? `\`${option.long}\`` : []))
    const own = optionsOf(command).filter((option) => !isShared(option))
    command.configureHelp({ ...command.configureHelp(), visibleOptions: () => own })
    // A subcommand's full help repeats the examples of its parent.
    if (commands.includes(command)) command.outputHelp()
    else output.write(command.helpInformation())
    const also = names.length === 0 ? '' : `\nShared options: ${names.join(', ')}.\n`
    return `\`\`\`text\n${written.splice(0).join('').trimEnd()}\n\`\`\`\n${also}`
  }
  const sections = commands.map(
    (command, index) =>
      `## skedia ${catalog[index]?.name}\n\n${withChildren(command).map(blockOf).join('\n')}`,
  )
  return `# CLI reference

\`npm run generate:docs\` generates this page from \`skedia <command> --help\`. See [Errors](../errors.md) for exit codes.

The commands are ${catalog.map(({ name }) => `[${name}](#skedia-${name})`).join(', ')}.

## Shared options

Each command below names those that it takes.

| Option | Meaning |
| --- | --- |
${[...shared.values()].join('\n')}

${sections.join('\n')}`
}

/** The table row of each shared option, by its long name. */
function sharedOptions(commands: readonly Command[]): ReadonlyMap<string | undefined, string> {
  const uses = commands.flatMap((command) =>
    optionsOf(command).map((option) => [option.long, rowOf(command, option)] as const),
  )
  const countOf = (row: string): number => uses.filter(([, other]) => other === row).length
  // Of two meanings of one name, the commoner one wins.
  const rows = new Map(
    uses.filter(([, row]) => countOf(row) >= sharedMin).sort(([, a], [, b]) => countOf(a) - countOf(b)),
  )
  return new Map([...rows].sort())
}

function optionsOf(command: Command): Option[] {
  return command.options.filter((option) => !option.hidden)
}

function rowOf(command: Command, option: Option): string {
  const cells = [`\`${option.flags}\``, command.createHelp().optionDescription(option)]
  return `| ${cells.map((cell) => cell.replaceAll('|', '\\|')).join(' | ')} |`
}

function withChildren(command: Command): readonly Command[] {
  const children = command
    .createHelp()
    .visibleCommands(command)
    .filter((child) => child.options.length > 0 || child.registeredArguments.some((one) => one.description))
  return [command, ...children]
}
