/** Renders `docs/reference/cli.md` from the definitions of the commands. Each option is described once. */
import type { Command } from 'commander'
import { subcommandCatalog } from '../cli/catalog.ts'
import { commandOf } from '../cli/command-line.ts'

/**
 * A parameter that at least this many commands share is described at the top of the page. Any other parameter
 * is described at its first use.
 */
const sharedMin = 5

/** An argument or an option. */
interface Parameter {
  readonly command: Command
  readonly name: string
  readonly term: string
  readonly meaning: string
}

export async function cliReference(): Promise<string> {
  const output = { isTty: false, columns: () => 110, write: () => {} }
  const all = await Promise.all(subcommandCatalog.map((entry) => commandOf(entry, output, () => {})))
  const components = all.filter((command) => flagsOf(command).includes('--healthz-bind-address'))
  const commands = all.filter((command) => !components.includes(command))
  const parameters = commands.flatMap(formsOf).flatMap(parametersOf)
  const shared = parameters.filter((one) => {
    const uses = usesOf(one, parameters)
    return uses.length >= sharedMin && uses[0] === one
  })
  const sections = commands.flatMap((command) => [
    `### ${command.name()}`,
    ...formsOf(command).flatMap((form) => describeForm(form, parameters)),
  ])
  return `# CLI reference

\`npm run generate:docs\` generates this page. \`skedia <command> --help\` adds examples, and [Errors](../errors.md) has the exit codes.

## Commands

These parameters have the same meaning wherever a usage line names them:

${describeParameters(shared)}

${sections.join('\n\n')}

${componentsSection(components)}
`
}

function describeForm(command: Command, parameters: readonly Parameter[]): readonly string[] {
  const own = parameters.filter((one) => one.command === command)
  const shared = own.filter((one) => usesOf(one, parameters).length >= sharedMin)
  const rest = own.filter((one) => !shared.includes(one))
  const homeOf = (one: Parameter): Command =>
    isOption(one) ? (usesOf(one, parameters)[0]?.command ?? command) : command
  const options = [
    ...shared.filter(isOption).map(({ term }) => ` [${term.replace(/^-\w, /, '')}]`),
    rest.some(isOption) ? ' [options]' : '',
  ]
  const usage = `${nameOf(command)} ${command.usage()}`.replace(' [options]', options.join(''))
  const details = [...new Set(rest.map(homeOf))].map((home) => {
    const group = rest.filter((one) => homeOf(one) === home)
    if (home === command) return describeParameters(group)
    return `Like \`${nameOf(home)}\`, it takes ${codeList(group.map(({ name }) => name))}.`
  })
  return [`\`${usage}\`: ${command.description()}.`, ...details]
}

function describeParameters(parameters: readonly Parameter[]): string {
  const width = Math.max(...parameters.map(({ term }) => term.length))
  const lines = parameters.map(({ term, meaning }) => `${term.padEnd(width)}  ${meaning}`)
  return ['```text', ...lines, '```'].join('\n')
}

/** Lists the components' flags without describing them, because Kubernetes and etcd document most of them. */
function componentsSection(components: readonly Command[]): string {
  const common = [...new Set(components.flatMap(flagsOf))].filter((flag) =>
    components.every((command) => flagsOf(command).includes(flag)),
  )
  const sections = components.map((command) => {
    const flags = flagsOf(command).filter((flag) => !common.includes(flag))
    return `### ${command.name()}\n\nUse it to ${command.description()}. It takes ${codeList(flags.sort())}.`
  })
  return `## Components

Most of these flags are those of the upstream programs, with some differences from [Kubernetes](differences.md#component-flags)
and from [etcd](../guides/etcd.md#flags). \`--help\` describes every flag and its default. All components take ${codeList(common.sort())}.

${sections.join('\n\n')}`
}

/** The command and its subcommands, without a parent that only groups them. */
function formsOf(command: Command): readonly Command[] {
  const visible = command.createHelp().visibleCommands(command)
  const children = command.commands.filter((child) => visible.includes(child))
  return children.length > 0 && command.options.length === 0 ? children : [command, ...children]
}

function parametersOf(command: Command): readonly Parameter[] {
  const help = command.createHelp()
  const ofArguments = help
    .visibleArguments(command)
    .map((one) => ({ command, name: one.name(), term: one.name(), meaning: help.argumentDescription(one) }))
  const ofOptions = command.options
    .filter((one) => !one.hidden)
    .map((one) => ({
      command,
      name: `--${one.name()}`,
      term: one.flags,
      meaning: help.optionDescription(one),
    }))
  return [...ofArguments, ...ofOptions]
}

function usesOf({ term, meaning }: Parameter, parameters: readonly Parameter[]): readonly Parameter[] {
  return parameters.filter((other) => other.term === term && other.meaning === meaning)
}

function isOption({ name }: Parameter): boolean {
  return name.startsWith('--')
}

function flagsOf(command: Command): string[] {
  return parametersOf(command).map(({ name }) => name)
}

function nameOf(command: Command): string {
  return command.parent ? `${command.parent.name()} ${command.name()}` : command.name()
}

function codeList(names: readonly string[]): string {
  return names.map((name) => `\`${name}\``).join(', ')
}
