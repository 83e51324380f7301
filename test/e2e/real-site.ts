/** Real clusters as the operator of `operator/advice.ts` reaches them: through the `skedia` command alone. */
import type { Fix } from '../../lib/component/cli-error.ts'
import type { ClusterStatus } from '../../cluster/supervisor/cluster-status.ts'
import { actions } from '../../lib/faults/actions.ts'
import { type CommandReply, type AdviceSite, tendOnce } from '../../harness/workloads/life/advice.ts'
import { type CliResult, type E2eCluster, parseJsonOutput } from './cluster.ts'

const extraFlags: Readonly<Record<string, readonly string[]>> = {
  up: ['--json', '--detach'],
  join: ['--json', '--detach'],
  recover: ['--json', '--yes'],
  token: [],
}

/** The flags with which a command detaches, asks nothing and prints JSON. */
export function machineFlagsOf(command: string): readonly string[] {
  return extraFlags[command] ?? ['--json']
}

/** @throws if the command reports a bug */
export function commandOutcomeOf(command: string, { code, stdout, stderr }: CliResult): CommandReply {
  if ((stdout + stderr).includes('E_BUG')) throw new Error(`skedia ${command}: ${stdout}${stderr}`)
  const error = stdout.split('\n').find((line) => line.startsWith('{"v":1,"type":"error"'))
  if (error) return { isOk: false, advice: [parseJsonOutput<{ fix: readonly Fix[] }>(error).fix] }
  if (code === 0 && actions.some((one) => one === command))
    return { isOk: true, advice: [], acted: parseJsonOutput<{ name: string }>(stdout) }
  if (command !== 'status')
    return { isOk: code === 0, advice: [], printed: command === 'token' ? stdout.trim() : undefined }
  const status = parseJsonOutput<ClusterStatus>(stdout)
  return { isOk: code === 0, advice: status.problems.map(({ fixes }) => fixes), status }
}

export class RealSite implements AdviceSite {
  /** The commands that were run, other than `status`. */
  readonly history: string[] = []
  readonly #clusters: () => ReadonlyMap<string, E2eCluster>

  /** `clusters` has one entry for each machine, by its current address. */
  constructor(clusters: () => ReadonlyMap<string, E2eCluster>) {
    this.#clusters = clusters
  }

  machines(): readonly string[] {
    return [...this.#clusters().keys()]
  }

  async run(machine: string, [command = '', ...args]: readonly string[]): Promise<CommandReply> {
    const cluster = this.#clusters().get(machine)
    if (cluster === undefined) throw new Error(`there is no machine ${machine}`)
    // Use a short timeout for `up`. A machine cannot become Ready without the others, which the operator
    // starts next.
    const timeout = command === 'up' ? ['--timeout=10'] : []
    const result = await cluster.skedia(command, ...args, ...timeout, ...machineFlagsOf(command))
    if (command !== 'status') this.history.push(`${machine}: ${command} ${args[0] ?? ''} → ${result.code}`)
    const { status, ...outcome } = commandOutcomeOf(command, result)
    // Ignore shortages of disk space and CPU, which the machine that runs the test may really have.
    const problems = status?.problems.filter(({ code }) => code !== 'disk-low' && code !== 'cpu-shortage')
    return problems ? { ...outcome, advice: problems.map(({ fixes }) => fixes) } : outcome
  }

  isPermanentlyLost(): boolean {
    return false
  }

  valueOf(placeholder: string, machine: string): string | undefined {
    return placeholder === 'IP' ? machine : undefined
  }

  repair(): void {}

  /** Follows the advice until no machine has a problem or an unfinished operation. */
  async settle(): Promise<void> {
    const clusters = [...this.#clusters().values()]
    const isIdle = () =>
      clusters.every(({ platform, dir }) => !platform.files.exists(`${dir}/operations.json`))
    await clusters[0]?.waitFor('a healthy cluster', 240_000, async () => {
      const wasIdle = isIdle()
      return (await tendOnce(this)) && wasIdle && isIdle()
    })
  }
}
