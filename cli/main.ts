/**
 * The entry point of `skedia`: loads one command, parses its flags and runs it. All errors are printed here,
 * in the format of `lib/component/cli-error.ts`.
 */
import { type Command, CommanderError } from 'commander'
import { CliError, errorObject, exitCodes, formatError } from '../lib/component/cli-error.ts'
import { forSameCluster, skediaCommandOf, withProgram } from '../cluster/host/messages/hints.ts'
import type { Shell } from '../cluster/host/shell.ts'
import { diskError, isDiskFull } from '../cluster/host/messages/disk-errors.ts'
import { version } from '../cluster/version.ts'
import { codeOf, messageOf } from '../lib/platform/assert.ts'
import { createNodeFiles } from '../lib/platform/node/files.ts'
import { LevelUnavailable, levelBuildCommand } from '../lib/platform/node/level-package.ts'
import { subcommandCatalog } from './catalog.ts'
import { commandOf } from './command-line.ts'
import { adaptAdvice, adaptAdviceText } from './output/advice.ts'
import { escapeOutput } from './output/terminal.ts'
import type { RunSubcommand, SubcommandEntry } from './subcommand.ts'

/** Runs a command line and returns its exit code. Never throws. */
export async function main(given: Omit<Shell, 'program'>): Promise<number> {
  const shell: Shell = {
    ...given,
    program: skediaCommandOf(given, createNodeFiles()),
    stdout: escapeOutput(given.stdout),
    stderr: escapeOutput(given.stderr),
  }
  const [name, ...rest] = shell.args
  try {
    if (name === undefined || name === 'help' || name === '--help' || name === '-h') {
      shell.stdout.write(rest[0] === 'components' ? componentsHelp() : overview(shell.program))
      return name === undefined ? exitCodes.usage : exitCodes.ok
    }
    if (name === '--version' || name === '-V' || name === 'version') {
      shell.stdout.write(`skedia ${version} · node ${shell.nodeVersion} · ${shell.platform}\n`)
      return exitCodes.ok
    }
    return await runSubcommand(shell, commandNamed(name), rest)
  } catch (error) {
    return report(shell, error)
  }
}

/** What people type, and the commands that they mean. */
const synonyms: ReadonlyMap<string, readonly string[]> = new Map(
  Object.entries({
    stop: ['down', 'kill'],
    delete: ['down'],
    destroy: ['down'],
    create: ['up'],
    partition: ['cut'],
    isolate: ['cut'],
    freeze: ['pause'],
    list: ['ls'],
  }),
)

function commandNamed(name: string): SubcommandEntry {
  const entry = subcommandCatalog.find((candidate) => candidate.name === name)
  if (entry !== undefined) return entry
  const near =
    synonyms.get(name) ??
    subcommandCatalog
      .filter((candidate) => candidate.name.startsWith(name.slice(0, 2)))
      .map((one) => one.name)
  throw new CliError({
    code: 'E_USAGE',
    message: name.startsWith('-')
      ? `expected a command before the flag ${name}`
      : `unknown command "${name}"`,
    fixes: [
      ...near.slice(0, 2).map((subcommand) => ({ command: `skedia ${subcommand} --help` })),
      { command: 'skedia --help', why: 'list the commands' },
    ],
  })
}

/** The standard output of these commands is not advice, and must reach the user unchanged. */
const printsData: ReadonlySet<string> = new Set(['completion', 'kubeconfig', 'logs'])

async function runSubcommand(shell: Shell, entry: SubcommandEntry, args: readonly string[]): Promise<number> {
  let chosen: RunSubcommand | undefined
  const command = await commandOf(entry, shell.stdout, (run) => {
    chosen = run
  })
  try {
    command.parse([...args], { from: 'user' })
  } catch (error) {
    const lacksSubcommand =
      error instanceof CommanderError && error.code === 'commander.help' && error.exitCode !== 0
    if (!lacksSubcommand) return usage(error, entry.name, unknownFlags(command, args))
  }
  if (chosen === undefined) {
    command.outputHelp()
    return exitCodes.usage
  }
  return await chosen({
    ...shell,
    stdout: printsData.has(entry.name) ? shell.stdout : adaptAdvice(shell.stdout, shell.program),
    stderr: adaptAdvice(shell.stderr, shell.program),
  })
}

/** Commander stops at the first error, and would report a misspelt required flag as missing. */
function unknownFlags(command: Command, args: readonly string[]): readonly string[] {
  const child = command.commands.find((candidate) => candidate.name() === args[0])
  const known = new Set([...command.options, ...(child?.options ?? [])].map((option) => option.long))
  const flags = args
    .slice(0, args.includes('--') ? args.indexOf('--') : undefined)
    .flatMap((arg) => /^--[^=]+/.exec(arg) ?? [])
  return [...new Set(flags)].filter((flag) => !known.has(flag) && flag !== '--help')
}

function usage(error: unknown, subcommand: string, unknown: readonly string[]): number {
  if (!(error instanceof CommanderError)) throw error
  if (error.exitCode === 0) return exitCodes.ok
  const isMissing = error.code === 'commander.missingMandatoryOptionValue'
  const message =
    unknown.length > (isMissing ? 0 : 1)
      ? `unknown ${unknown.length > 1 ? 'options' : 'option'} '${unknown.join("', '")}'`
      : error.message.replace(/^error: /, '').replaceAll('\n', ' ')
  throw new CliError({
    code: 'E_USAGE',
    message: `skedia ${subcommand}: ${message}`,
    fixes: [{ command: `skedia ${subcommand} --help`, why: 'list the flags' }],
  })
}

function report(shell: Shell, error: unknown): number {
  const { code, message, found, fixes, exitCode } = classify(error, shell.args[0] ?? '')
  const isJson = shell.args.includes('--json')
  const pasteable = forSameCluster(fixes, shell.args).map((fix) =>
    isJson ? fix : { ...fix, command: withProgram(fix.command, shell.program) },
  )
  const shown = new CliError({ code, message, found, exitCode, fixes: pasteable })
  // The error's code names only the operation that failed, such as E_BACKUP, so a full disk is reported in a
  // separate field.
  const cause = isDiskFull(error) && { isDiskFull: true }
  if (isJson) shell.stdout.write(`${JSON.stringify({ ...errorObject(shown), ...cause })}\n`)
  else shell.stderr.write(adaptAdviceText(formatError(shown), shell.program))
  const copy = shell.env['SKEDIA_ERROR_COPY']
  try {
    if (copy)
      createNodeFiles().write(copy, `skedia ${shell.args[0]}: ${formatError(shown)}`, { append: true })
  } catch {
    // The copy usually goes to the terminal, and this process may not have one.
  }
  return shown.exitCode
}

function classify(error: unknown, command: string): CliError {
  if (error instanceof CliError) return error
  if (error instanceof LevelUnavailable)
    return new CliError({
      code: 'E_NOT_BUILT',
      message: error.message,
      fixes: [{ command: levelBuildCommand, why: 'compile it, with Python, make and a C++ compiler' }],
    })
  if (isTimeout(error))
    return new CliError({
      code: 'E_TIMEOUT',
      message: `skedia ${command} timed out`,
      found: messageOf(error),
      fixes: [{ command: 'skedia status' }],
    })
  return (
    diskError(error) ??
    new CliError({
      code: 'E_BUG',
      message: `skedia ${command} failed with an unexpected error`,
      found: error instanceof Error ? (error.stack ?? error.message) : messageOf(error),
      fixes: [{ command: 'skedia logs', why: 'read the process logs' }],
    })
  )
}

/**
 * Whether the error is a timeout. Deadlines, sockets, the store and child processes each use a different code
 * for a timeout.
 */
function isTimeout(error: unknown): boolean {
  return ['E_DEADLINE_EXCEEDED', 'ETIMEDOUT', 'timeout'].includes(codeOf(error) ?? '')
}

function overview(program: string): string {
  const groups = ['Cluster', 'Fault injection', 'Test your code', 'Inspect', 'Operate'] as const
  return `skedia ${version}: a highly available, Kubernetes-compatible control plane

Usage: skedia <command> [flags]      skedia <command> --help      skedia --version

Get started: ${adaptAdviceText('skedia up --detach · skedia status · skedia kill leader · skedia down', program)}

${groups.map(sectionOf).join('\n')}
To run a store member, an apiserver or another component by itself: skedia help components
`
}

function componentsHelp(): string {
  return `Each takes the flags of its counterpart in etcd or Kubernetes.\n\n${sectionOf('Single components')}`
}

function sectionOf(group: SubcommandEntry['group']): string {
  const entries = subcommandCatalog.filter((entry) => entry.group === group)
  return `${group}\n${entries.map(({ name, summary }) => `  ${name.padEnd(20)}${summary}\n`).join('')}`
}
