/**
 * Runs the operations that commands request, and continues those that a failure interrupted. The supervisor
 * loads this on first use.
 */
import { valueAt } from '../../lib/api/meta/json.ts'
import { describeActive } from '../../lib/faults/active/commands.ts'
import { affecting, obstaclesIn, requireNoObstacle } from './obstacles.ts'
import { sometimes } from '../../lib/platform/instrumentation/coverage.ts'
import { processNumberOf } from '../definition/cluster-file.ts'
import { removedError } from '../definition/machine-list.ts'
import { CliError } from '../../lib/component/cli-error.ts'
import { quoted } from '../../lib/platform/encoding/shell-words.ts'
import { nameFlag } from '../host/messages/hints.ts'
import { admit } from './admission.ts'
import { changeOperation } from './changes/change.ts'
import { type ChangeIntent, intentTitleOf } from '../state/directory/intent.ts'
import type { JournalEntry } from '../state/directory/journal.ts'
import type { ManagedCluster } from './managed-cluster.ts'
import { supervisorOperationNames, operationTimeoutMs } from '../supervisor/operation-requests.ts'
import { rebuildOperation } from './rebuild/rebuild.ts'
import { recoverStore } from './rebuild/recovery.ts'
import { resetOperation } from './reset/reset.ts'
import { rotateKeys, rotationOperation } from './rotation/rotation.ts'
import { asCliError, type OperationAttempt, runOperation, undoOperation } from './runner.ts'
import { defaultStepTimeoutMs } from './step.ts'
import { openStoreLock } from './store-lock.ts'

/** Returns one line that says what was done. @throws CliError */
export async function runRequest(managed: ManagedCluster, request: unknown): Promise<string> {
  const { platform, dir, supervisor } = managed
  const field = (name: string) => valueAt(request, [name])
  const operation = supervisorOperationNames.find((name) => name === field('operation'))
  if (operation === undefined)
    throw new CliError({ code: 'E_USAGE', message: `unknown operation "${String(field('operation'))}"` })
  if (managed.cluster.isRemoved) throw removedError(managed.cluster)
  const target = String(field('target'))
  const owner = operation === 'member replace' ? supervisor.remoteOwnerOf(target) : undefined
  if (owner && supervisor.remote) {
    const obstacles = affecting(obstaclesIn(managed.cluster, await supervisor.status()), [target])
    requireNoObstacle(
      `cannot replace member ${target}`,
      obstacles.filter(({ isShared }) => isShared),
    )
    return supervisor.remote.forward(owner, '/operate', request, operationTimeoutMs)
  }
  const timeoutMs = Number(field('timeoutMs')) || undefined
  const faults = supervisor.faults.list()
  const describeEnded = (): string => {
    const ended = faults.filter((fault) => !supervisor.faults.list().includes(fault)).map(describeActive)
    return ended.length > 0 ? ` · faults that have ended: ${ended.join('; ')}` : ''
  }
  try {
    const outcome = await managed.exclusively(`skedia ${operation}`, async (signal) => {
      const attempt = { platform, dir, signal, timeoutMs }
      await settleLocalOperations(managed, attempt)
      if (operation === 'recover') return recoverStore(managed, attempt, target)
      if (operation === 'rotate') return outcomeOf(managed, await rotateKeys(managed, attempt, target))
      // Finish an interrupted reset first. A new reset would overwrite the copy of the backup that the
      // unfinished one needs.
      for (const { intent, ...progress } of managed.journal.entries())
        if (operation === 'reset' && intent.kind === 'reset')
          await runChange(managed, attempt, { intent, ...progress })
      const entry = await admit(managed, { operation, target, isForced: field('force') === true })
      await runChange(managed, attempt, entry)
      return outcomeOf(managed, entry.intent)
    })
    managed.note(outcome + describeEnded())
    return outcome + describeEnded()
  } catch (cause) {
    const { code, exitCode, message, found = '', fixes } = asCliError(cause, dir)
    throw new CliError({ code, exitCode, message, found: found + describeEnded() || undefined, fixes, cause })
  }
}

/**
 * Makes one attempt at each unfinished operation, and at the operations that `due` returns. A user's command
 * interrupts this work.
 * @throws CliError, the first failure
 */
export async function resumeOperations(
  managed: ManagedCluster,
  due: () => readonly JournalEntry<ChangeIntent>[],
): Promise<void> {
  const { platform, dir, journal } = managed
  await managed.inBackground(async (signal) => {
    // The timeout is short, so that other machines can take the store's lock between two attempts.
    const attempt = { platform, dir, signal, timeoutMs: defaultStepTimeoutMs }
    await settleLocalOperations(managed, attempt)
    for (const entry of due()) journal.record(entry)
    const failures: unknown[] = []
    // An urgent certificate renewal goes first, because broken certificates block every other operation.
    const isUrgent = ({ intent }: JournalEntry) =>
      Number(intent.kind === 'certificate renewal' && intent.isUrgent)
    for (const { intent, ...progress } of journal
      .entries()
      .toSorted((one, other) => isUrgent(other) - isUrgent(one))) {
      if (intent.kind === 'rebuild' || intent.kind === 'upgrade') continue
      sometimes('operations: a change is resumed', progress.completed.length > 0)
      await runChange(managed, attempt, { intent, ...progress }).catch((error: unknown) =>
        failures.push(error),
      )
    }
    if (failures.length > 0) throw failures[0]
  })
}

/**
 * Undoes the operations that were never committed, and finishes a committed rebuild, which must end before
 * any other operation begins. The caller holds the local lock, so none of these operations is running.
 */
async function settleLocalOperations(managed: ManagedCluster, attempt: OperationAttempt): Promise<void> {
  for (const entry of managed.journal.entries()) {
    const { intent, isCommitted } = entry
    if (intent.kind === 'rebuild') {
      const operation = rebuildOperation(managed, intent, { managed })
      await (isCommitted ? runOperation(attempt, entry, operation) : undoOperation(attempt, entry, operation))
    } else if (intent.kind === 'upgrade') {
      // The upgrade's new supervisor has died, and so have the processes that it had taken over.
      sometimes('operations: a supervisor takes its processes back')
      if (entry.completed.length > 0) await managed.supervisor.faults.end(({ kind }) => kind === 'kill')
      await undoOperation(attempt, entry, {})
    } else if (!isCommitted) {
      await undoOperation(attempt, entry, intent.kind === 'reset' ? resetOperation(managed, intent) : {})
    }
  }
}

function runChange(
  managed: ManagedCluster,
  attempt: OperationAttempt,
  entry: JournalEntry<ChangeIntent>,
): Promise<void> {
  const { intent } = entry
  const isUrgent = intent.kind === 'certificate renewal' && intent.isUrgent
  // A rotation takes no lock. It runs on all machines at once, and its plan makes them take turns.
  if (intent.kind === 'rotation')
    return runOperation(attempt, entry, rotationOperation(managed, intent, attempt.signal))
  const lock = isUrgent ? undefined : openStoreLock(managed.platform, managed, intentTitleOf(intent))
  return intent.kind === 'reset'
    ? runOperation({ ...attempt, lock }, entry, resetOperation(managed, intent))
    : runOperation({ ...attempt, lock }, entry, changeOperation(managed, intent))
}

function outcomeOf(managed: ManagedCluster, change: ChangeIntent): string {
  const { platform, paths } = managed
  const kept =
    'aside' in change && platform.disk.exists(change.aside) ? `; its old data is in ${change.aside}` : ''
  const machine = managed.cluster.shape.hasMachines && 'name' in change && `n${processNumberOf(change.name)}`
  switch (change.kind) {
    case 'member add':
      return `added ${change.name}${machine ? `, which makes ${machine} a control-plane machine` : ''}`
    case 'member remove':
      return `removed ${change.name}${machine ? `, which makes ${machine} a worker` : ''}${kept}`
    case 'member replace':
      return `replaced ${change.name}${kept}`
    case 'node add':
      return `added node ${change.name}`
    case 'node remove':
      return `removed node ${change.name}${'aside' in change ? ' with its member and control plane' : ''}; its volume data stays in ${paths.nodes}/${change.name}`
    case 'machine remove':
      return `removed machine ${change.machine.address}, and revoked its kubeconfig and other client certificates`
    case 'reset':
      return `reset the cluster to ${change.path}${change.origin ? `, ${change.origin}` : ''} · undo it:  ${managed.shell.program} reset ${quoted(change.undoPath ?? 'FILE')}${nameFlag(managed)}`
    case 'rotation':
      return `replaced ${change.subjects.filter((one) => one !== 'machines' || managed.cluster.machine).join(', ')}${change.subjects.includes('ca') ? `; ${paths.kubeconfig} is new, and copies of the old one are invalid` : ''}`
    case 'address change':
    case 'certificate renewal':
      return `finished the ${change.kind}`
  }
}
