/**
 * An *operator*, a simulated administrator who knows nothing about Skedia, and runs what `skedia status` and
 * error messages advise. The simulation and the tests with real processes share it. It reads the same words
 * as a person: a command, and a remark that may name a machine or a condition.
 */
import type { Fix } from '../../../lib/component/cli-error.ts'
import type { ClusterStatus } from '../../../cluster/supervisor/cluster-status.ts'

export interface CommandReply {
  readonly isOk: boolean
  /** One list for each problem in a status, or for the error. */
  readonly advice: readonly (readonly Fix[])[]
  /** The command that `skedia token` printed. */
  readonly printed?: string | undefined
  /** The line with which an operation has finished. */
  readonly result?: string
  /** What a fault command reported. */
  readonly acted?: { readonly name: string; readonly changed?: boolean | undefined }
  /** What `skedia status` reported. */
  readonly status?: ClusterStatus
}

export interface AdviceSite {
  /** The machines that the operator can log in to. */
  machines(): readonly string[]
  /** Runs `skedia` with these arguments. */
  run(machine: string, args: readonly string[]): Promise<CommandReply>
  /** What the operator knows for certain about a machine or member. */
  isPermanentlyLost(subject: string): boolean
  /** The value for a placeholder such as FILE, if the operator has one. */
  valueOf(placeholder: string, machine: string): string | undefined
  /** Follows advice that is not a `skedia` command, such as freeing disk space. */
  repair(machine: string, command: string): Promise<void> | void
}

/** The limit on nested advice. A command that was advised can fail, and print advice of its own. */
const depthMax = 3
const addressPattern = /\d+\.\d+\.\d+\.\d+/g

/**
 * Asks each machine for its status, and acts on the first problem that has an action. True if all are
 * healthy.
 */
export async function tendOnce(site: AdviceSite): Promise<boolean> {
  let isHealthy = true
  for (const machine of site.machines()) {
    const { isOk, advice } = await site.run(machine, ['status'])
    isHealthy &&= isOk && advice.length === 0
    for (const fixes of advice) if (await followAdvice(site, machine, fixes)) break
  }
  return isHealthy
}

/** Runs each fix that applies, in order. Returns whether any fix applied. */
export async function followAdvice(
  site: AdviceSite,
  here: string,
  fixes: readonly Fix[],
  depth = 0,
): Promise<boolean> {
  let hasActed = false
  for (const fix of fixes) {
    const { command, why = '' } = fix
    const machine = machineFor(site, here, /^on ([\d.]+|another machine)/.exec(why)?.[1], command)
    if (machine === undefined || !applies(site, fix)) continue
    if (!command.startsWith('skedia ')) await site.repair(machine, command)
    const args = argumentsOf(site, machine, command)
    if (args === undefined) continue
    hasActed = true
    let outcome = await site.run(machine, args)
    let last = machine
    const target = /its output on ([\d.]+)/.exec(why)?.[1] ?? here
    if (outcome.printed && site.machines().includes(target)) {
      outcome = await site.run(target, outcome.printed.split(' ').slice(1))
      last = target
    }
    if (depth < depthMax && !outcome.isOk) await followAdvice(site, last, outcome.advice[0] ?? [], depth + 1)
  }
  return hasActed
}

/** The machine on which to run a fix. A token can come from another machine if the named one is gone. */
function machineFor(
  site: AdviceSite,
  here: string,
  named: string | undefined,
  command: string,
): string | undefined {
  const machines = site.machines()
  if (named === undefined || machines.includes(named)) return named ?? here
  return command.startsWith('skedia token') ? machines.find((machine) => machine !== here) : undefined
}

function applies(site: AdviceSite, { command, why = '' }: Fix): boolean {
  if (/^or |separate cluster/.test(why)) return false
  if (why.includes('is left at'))
    return why.match(addressPattern)?.every((address) => !site.machines().includes(address)) ?? false
  if (!why.includes('permanently lost')) return true
  const subjects = why.match(addressPattern) ?? [command.split(' ')[3] ?? '']
  return subjects.every((subject) => site.isPermanentlyLost(subject))
}

/** Undefined for a command that only shows something, or that the operator cannot complete. */
function argumentsOf(site: AdviceSite, machine: string, command: string): readonly string[] | undefined {
  const [program, ...words] = command.replace(/ --(name|dir) \S+/, '').split(' ')
  if (program !== 'skedia' || /^(status|logs)$/.test(words[0] ?? '') || words.includes('list'))
    return undefined
  const args = words.map((word) => (/^([A-Z]+|…)$/.test(word) ? site.valueOf(word, machine) : word))
  return args.every((arg) => arg !== undefined) ? args : undefined
}
