/**
 * The supervisor's background work: unfinished operations, certificate renewal, built-in objects, log
 * rotation, scheduled backups and the check of disk space.
 */
import { messageOf } from '../../lib/platform/assert.ts'
import { isDefined } from '../../lib/platform/narrowing.ts'
import { scheduleBackups } from './backup-schedule.ts'
import { quoted } from '../../lib/platform/encoding/shell-words.ts'
import type { ReportedProblem } from '../../lib/component/problem.ts'
import { type ChangeIntent, isChange, intentSubjectOf, intentTitleOf } from '../state/directory/intent.ts'
import { type JournalEntry, newEntry } from '../state/directory/journal.ts'
import type { ManagedCluster } from '../operations/managed-cluster.ts'
import { isWorker } from '../definition/cluster-file.ts'
import { hasFinished, isUnfinished, type RotationGoal } from '../definition/rotation-goal.ts'
import { readRotation } from '../state/pki/rotation-file.ts'
import type { CertificateFault } from '../state/pki/certificate-store.ts'
import { countRenewalError } from '../../kubelet/startup/renewal-errors.ts'
import { newAsidePath } from '../state/store/member-data.ts'
import { AddonRefused, ensureAddons } from '../supervisor/addons.ts'
import { asAdmin } from '../supervisor/admin-requests.ts'
import { rotateLogs } from '../supervisor/log-files.ts'
import { ensureNodeRoles } from '../supervisor/node-roles.ts'
import { diskProblems } from './disk-problems.ts'

/** The period is short, because certificates can expire suddenly, for example while a laptop sleeps. */
const checkMs = 5_000
const addonCheckMs = 30_000

/**
 * Resumes unfinished operations. Call this as soon as the processes start, because some of them become ready
 * only after an interrupted operation has finished.
 */
export function resumeInBackground(managed: ManagedCluster): void {
  const { supervisor, journal, platform, paths } = managed
  const ownDirectories = () =>
    managed.cluster.processes
      .filter(({ kind }) => kind === 'store' || kind === 'kubelet')
      .map(({ name, kind }) => `${kind === 'store' ? paths.data : paths.nodes}/${name}`)
      .filter((path) => platform.files.exists(path))
  let faults: readonly CertificateFault[] = []
  supervisor.addProblemSource(() => [
    ...diskProblems(platform.spaceAt, [
      paths.data,
      paths.nodes,
      paths.images,
      paths.run,
      ...ownDirectories(),
    ]),
    ...certificateProblems(faults),
    ...interruptionOf(managed),
    ...rotationProblems(managed),
  ])
  const onFailure = (): ReportedProblem => {
    const kinds = journal.entries().map(({ intent }) => intent.kind)
    const code = kinds.includes('member add')
      ? 'member-join-failed'
      : faults.length > 0 || kinds.includes('certificate renewal')
        ? 'certificate-renewal-failed'
        : 'operation-unfinished'
    return {
      code,
      severity: 'warning',
      message: 'an operation is being retried',
      fixes: [{ command: 'skedia logs supervisor' }],
    }
  }
  managed.repeat(onFailure, checkMs, async () => {
    await managed.settled()
    if (managed.isBusy || managed.cluster.isRemoved) return
    faults = managed.certificates.faults(managed.cluster, managed.platform.clock.wallMs())
    if (journal.entries().length === 0 && dueChanges(managed, faults).length === 0) return
    const { resumeOperations } = await import('../operations/operations.ts')
    await resumeOperations(managed, () => dueChanges(managed, faults)).catch((error: unknown) => {
      try {
        for (const { name } of faults) countRenewalError(managed.platform.files, managed.paths.nodes, name)
      } catch (problem) {
        managed.supervisor.log.warn('cannot count a failed renewal', { error: messageOf(problem) })
      }
      throw error
    })
    faults = []
  })
}

/** Starts when the cluster is ready. */
export function startMaintenance(managed: ManagedCluster): void {
  const { platform, paths } = managed
  const warning = (code: string, message: string, command: string): ReportedProblem => ({
    code,
    severity: 'warning',
    message,
    fixes: [{ command }],
  })
  managed.repeat(
    warning('log-rotation-failed', 'cannot rotate the logs', `ls -l ${quoted(paths.logs)}`),
    checkMs,
    async () => {
      rotateLogs(platform, paths.logs)
    },
  )
  const missing = warning(
    'addon-missing',
    'a built-in object is missing',
    'kubectl get services --namespace kube-system',
  )
  managed.repeat(missing, addonCheckMs, () =>
    asAdmin(platform, managed, managed.signal, async (request) => {
      await ensureNodeRoles(request, managed.cluster, managed.supervisor.log)
      await ensureAddons(request, managed.cluster).catch((error: unknown) => {
        // Report only a final refusal. `status` already reports an API that is unavailable.
        if (error instanceof AddonRefused && error.isFinal) throw error
      })
    }),
  )
  scheduleBackups(managed)
}

/**
 * The operations that the cluster's state calls for. A new certificate renewal also covers the processes of a
 * renewal that is already in the journal.
 */
function dueChanges(
  managed: ManagedCluster,
  faults: readonly CertificateFault[],
): readonly JournalEntry<ChangeIntent>[] {
  const pending = managed.journal.entries().map(({ intent }) => intent)
  const name = managed.cluster.membership?.joining
  const due: ChangeIntent[] = []
  if (faults.length > 0) {
    const earlier = pending
      .filter((intent) => intent.kind === 'certificate renewal')
      .flatMap((intent) => intent.users)
    const users = [...new Set([...usersOf(managed, faults), ...earlier])]
    due.push({ kind: 'certificate renewal', users, isUrgent: faults.some(isInvalid) })
  }
  if (name && !pending.some((intent) => intentSubjectOf(intent) === name))
    due.push({ kind: 'member add', name, aside: newAsidePath(managed) })
  const rotation = unfinishedRotationOf(managed)
  if (rotation && !pending.some(({ kind }) => kind === 'rotation'))
    due.push({ kind: 'rotation', id: rotation.id, subjects: rotation.subjects })
  return due.map((change) => ({ ...newEntry(change), isCommitted: true }))
}

/** The warning that `status` shows instead of reporting each process that a recovery or upgrade stops. */
function interruptionOf({ journal }: ManagedCluster): readonly ReportedProblem[] {
  const fixes = [{ command: 'skedia status', why: 'in a few seconds' }]
  return journal
    .entries()
    .filter(({ intent }) => !isChange(intent))
    .map(({ intent }) => ({
      code: 'operation-unfinished',
      severity: 'warning',
      message: `skedia ${intentTitleOf(intent)} is in progress`,
      fixes,
    }))
}

/** The key rotation in which this machine has work left. A worker waits until a stage is announced. */
function unfinishedRotationOf({ platform, dir, cluster }: ManagedCluster): RotationGoal | undefined {
  const announced = cluster.registry?.rotation
  const own = readRotation(platform.files, dir)
  if (isWorker(cluster)) return announced && !hasFinished(own, announced) ? announced : undefined
  return announced ?? (isUnfinished(own) ? own : undefined)
}

function rotationProblems(managed: ManagedCluster): readonly ReportedProblem[] {
  if (unfinishedRotationOf(managed) === undefined) return []
  const message = 'skedia rotate is in progress, and the old keys still work'
  const fixes = [{ command: 'skedia status', why: 'in a minute' }]
  return [{ code: 'operation-unfinished', severity: 'warning', message, fixes }]
}

function certificateProblems(faults: readonly CertificateFault[]): readonly ReportedProblem[] {
  const [first, ...others] = faults.filter(isInvalid)
  if (first === undefined) return []
  const message = `the certificate ${first.name}.crt is ${first.reason}${others.length > 0 ? ` (and ${others.length} more)` : ''}`
  const fixes = [{ command: 'skedia logs supervisor', why: 'renewal is automatic and is logged here' }]
  return [{ code: 'certificate-invalid', severity: 'error', message, fixes }]
}

function isInvalid({ reason }: CertificateFault): boolean {
  return reason !== 'expiring' && reason !== 'outdated'
}

/** The processes that read these certificates only at startup. Store members reload theirs. */
function usersOf(
  { cluster, supervisor }: ManagedCluster,
  faults: readonly CertificateFault[],
): readonly string[] {
  return cluster.processes
    .map(({ name: process, kind }) => {
      const { args } = supervisor.commandLineOf(process)
      const isUsed = ({ name }: CertificateFault) =>
        name === 'ca' ||
        name.startsWith(`${process}-`) ||
        args.some((arg) => arg.endsWith(`/${name}.crt`) || arg.endsWith(`/${name}.kubeconfig`))
      return kind !== 'store' && faults.some(isUsed) ? process : undefined
    })
    .filter(isDefined)
}
