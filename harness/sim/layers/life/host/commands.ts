/**
 * The `skedia` commands on a simulated machine. Like the real ones, they only parse flags and call
 * `cluster/`.
 */
import { takeBackup } from '../../../../../cluster/state/backup/backup.ts'
import { readBackup } from '../../../../../cluster/state/backup/backup-file.ts'
import { loadImageArchive } from '../../../../../cluster/images/image-directory.ts'
import { findCluster } from '../../../../../cluster/state/directory/location.ts'
import { stopCluster } from '../../../../../cluster/lifecycle/teardown.ts'
import { enroll } from '../../../../../cluster/lifecycle/machine-api/join.ts'
import { defaultTokenTtlMs } from '../../../../../cluster/machines/join-token.ts'
import { issueToken } from '../../../../../cluster/machines/token-list.ts'
import { CliError } from '../../../../../lib/component/cli-error.ts'
import { forSameCluster } from '../../../../../cluster/host/messages/hints.ts'
import { diskError } from '../../../../../cluster/host/messages/disk-errors.ts'
import {
  describeRecovery,
  supervisorOperationNames,
  type OperationRequest,
} from '../../../../../cluster/supervisor/operation-requests.ts'
import { bringUp } from '../../../../../cluster/lifecycle/bring-up.ts'
import { withAdmissionProblem } from '../../../../../cluster/supervisor/admission-check.ts'
import { connectControl, requireControl } from '../../../../../cluster/supervisor/control-client.ts'
import { actions } from '../../../../../lib/faults/actions.ts'
import { createBalancerService } from '../../../../../cluster/network/load-balancer/balancer-service.ts'
import { takeOver } from '../../../../../cluster/lifecycle/take-over.ts'
import { defined } from '../../../../../lib/platform/assert.ts'
import type { CommandReply } from '../../../../workloads/life/advice.ts'
import type { Host, SimHostProcess } from './host.ts'
import type { Waiver } from '../../../../workloads/life/ledger.ts'

export interface CommandHooks {
  readonly onNote: (note: string) => void
  /** Called when the user confirms a recovery. */
  readonly onConfirmed: (waiver: Waiver) => void
}

const ok: CommandReply = { isOk: true, advice: [] }
/** The timeout of `skedia up`. It is short, because the simulated user starts one machine after the other. */
const upTimeoutMs = 15_000

/** @throws only an error that the real command would report as E_BUG */
export function runSimulatedCommand(
  host: Host,
  args: readonly string[],
  hooks: CommandHooks,
): Promise<CommandReply> {
  const isSupervisor = ['up', 'join', 'upgrade'].includes(args[0] ?? '')
  const process = host.start(isSupervisor ? 'supervisor' : 'cli')
  const killed: CommandReply = { isOk: false, advice: [] }
  const isAlive = () => host.processes().includes(process)
  const outcome = (isSupervisor ? supervise : command)(host, process, args, hooks).then(
    (result) => {
      if (!isSupervisor) process.end(0)
      return result
    },
    (thrown: unknown): CommandReply => {
      const error = diskError(thrown) ?? thrown
      if (!isAlive()) return killed
      process.end(1)
      if (!(error instanceof CliError) || error.code === 'E_BUG') throw error
      hooks.onNote(`${error.code}: ${error.message}: ${error.found}`)
      return { isOk: false, advice: [forSameCluster(error.fixes, [...args, '--dir', host.directory])] }
    },
  )
  return Promise.race([outcome, process.exited.then(({ signal }) => (signal ? killed : outcome))])
}

async function command(
  host: Host,
  { platform }: SimHostProcess,
  args: readonly string[],
  hooks: CommandHooks,
): Promise<CommandReply> {
  const [name = '', second = '', third] = args
  const found = findCluster(host.shell, platform.files, { dir: host.directory })
  const isRunning = connectControl(platform, found) !== undefined
  if (name === 'down') return stopCluster(platform, found, false).then(() => ok)
  if (name === 'backup') return { ...ok, printed: await takeBackup(platform, found, second, { isRunning }) }
  if (name === 'image')
    return loadImageArchive(platform, host.shell, found, { path: third ?? '' }).then(() => ok)
  if (name === 'token') {
    const role = third === 'worker' ? third : 'control-plane'
    return {
      ...ok,
      printed: (await issueToken(platform, found, { role, ttlMs: defaultTokenTtlMs, isRunning })).command,
    }
  }
  const control = requireControl(platform, found)
  const operate = (request: OperationRequest) =>
    control.operate(request).then((result) => ({ ...ok, result }))
  const action = actions.find((one) => one === name)
  if (args.includes('--from'))
    return control.partition([[second], [args[3] ?? '']]).then((acted) => ({ ...ok, acted }))
  if (action)
    return control
      .act(args.includes('--power-off') ? 'power-off' : action, second)
      .then((acted) => ({ ...ok, acted }))
  if (name === 'status') {
    const status = await withAdmissionProblem(platform, found, () => control.status())
    const { quorum, problems } = status
    for (const { message } of problems) hooks.onNote(message)
    return { isOk: quorum, advice: problems.map(({ fixes }) => fixes), status }
  }
  if (name === 'recover') {
    const plan = await control.planRecovery()
    const prompt = describeRecovery(plan).join('\n')
    hooks.onNote(prompt)
    hooks.onConfirmed({
      keptRevision: Number(/revision (\d+)/.exec(prompt)?.[1]),
      warnsOfOldStore: prompt.includes('may still form a majority'),
    })
    return operate({ operation: 'recover', target: plan.survivor })
  }
  if (name === 'rotate' || name === 'reset') return operate({ operation: name, target: second || 'all' })
  const operation = defined(
    supervisorOperationNames.find((one) => one === `${name} ${second}`),
    `the command ${args.join(' ')}`,
  )
  return operate({ operation, target: third })
}

async function supervise(
  host: Host,
  process: SimHostProcess,
  args: readonly string[],
  hooks: CommandHooks,
): Promise<CommandReply> {
  const { platform } = process
  const { shell, directory: dir } = host
  const flag = (name: string) => (args.includes(name) ? args[args.indexOf(name) + 1] : undefined)
  const stopping = new AbortController()
  const { signal } = stopping
  const onStop = () => stopping.abort(new CliError({ code: 'E_NOT_READY', message: 'stopped' }))
  process.onTerminate = onStop
  const address = flag('--advertise-address')
  const restore = flag('--restore')
  const members = flag('--members')
  if (args[0] === 'join') {
    const [ip = '', port] = (args[1] ?? '').split(':')
    const server = { host: ip, port: Number(port) }
    const token = flag('--token') ?? ''
    await enroll(platform, shell, {
      dir,
      name: 'skedia',
      server,
      token,
      address: host.address,
      timeoutMs: upTimeoutMs,
      signal,
    })
  }
  const running = await (args[0] === 'upgrade' ? takeOver : bringUp)({
    balancer: createBalancerService(platform),
    ...{ platform, shell, dir, signal, onStop, onNote: hooks.onNote, onStep: () => {} },
    requested: {
      name: 'skedia',
      machines: Number(flag('--machines')) || undefined,
      members: Number(members) || undefined,
      ...(address && { advertiseAddress: address }),
    },
    runtime: flag('--runtime'),
    backup: restore ? await readBackup(platform, restore) : undefined,
    timeoutMs: upTimeoutMs,
    loadConsistencyCheck: () => Promise.reject(new Error('the simulation has no dashboard')),
  })
  const stop = () => {
    void Promise.allSettled([running.stop()]).then(() => process.end(0))
  }
  if (signal.aborted) stop()
  else signal.addEventListener('abort', stop)
  return ok
}
