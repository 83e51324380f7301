/** Renders `docs/reference/cli.md` from the help text of every command. */
import type { Command } from 'commander'
import { catalog } from '../cli/catalog.ts'
import { commandOf } from '../cli/command-line.ts'
import type { SubcommandEntry } from '../cli/subcommand.ts'

export async function cliReference(): Promise<string> {
  const rows = catalog.map(
    ({ name, summary }) => `| [${name}](#skedia-${name}) | ${summary.replaceAll('|', '\\|')} |`,
  )
  const sections = await Promise.all(catalog.map(sectionOf))
  return `# CLI reference

\`npm run generate:docs\` generates this page from \`skedia <command> --help\`. See [Errors](../errors.md) for exit codes.

| Command | Purpose |
| --- | --- |
${rows.join('\n')}

${sections.join('\n')}`
}

async function sectionOf(entry: SubcommandEntry): Promise<string> {
  const help: string[] = []
  const output = { isTty: false, columns: () => 110, write: (text: string) => void help.push(text) }
  const command = await commandOf(entry, output, () => {})
  command.outputHelp()
  const blocks = [help.join(''), ...childHelpOf(command)].map(
    (text) => `\`\`\`text\n${text.trimEnd()}\n\`\`\`\n`,
  )
  return `## skedia ${entry.name}\n\n${blocks.join('\n')}`
}

function childHelpOf(command: Command): readonly string[] {
  return command
    .createHelp()
    .visibleCommands(command)
    .filter((child) => child.options.length > 0 || child.registeredArguments.some((one) => one.description))
    .map((child) => child.helpInformation())
}
