/** The operation that replaces keys: it admits the command, observes for the plan, and performs its steps. */
import { defined, unreachable } from '../../../lib/platform/assert.ts'
import { obstaclesIn, requireNoObstacle, lostMachineFix } from '../obstacles.ts'
import { sleep } from '../../../lib/platform/clock.ts'
import { toHex } from '../../../lib/platform/encoding/hex.ts'
import { isWorker, type MachineRegistry } from '../../definition/cluster-file.ts'
import { hexDigestOf, withRotation } from '../../definition/machine-list.ts'
import {
  isUnfinished,
  type RotationGoal,
  type RotationSubject,
  rotationSubjects,
} from '../../definition/rotation-goal.ts'
import type { KeyRotation } from '../../state/directory/intent.ts'
import { type JournalEntry, newEntry } from '../../state/directory/journal.ts'
import { CliError } from '../../../lib/component/cli-error.ts'
import {
  createRoots,
  bundleEntriesOf,
  type NewRoot,
  readRotation,
  writeRotation,
} from '../../state/pki/rotation-file.ts'
import { withApi } from '../../state/store/admin-clients.ts'
import { version } from '../../version.ts'
import { issueCertificates } from '../changes/change.ts'
import type { ManagedCluster } from '../managed-cluster.ts'
import { type OperationAttempt, type ClusterOperation, runOperation } from '../runner.ts'
import {
  clearTokenSecrets,
  findUnsignedSecret,
  hasPodsWithTokens,
  listPublishedBundles,
  type PublishedBundle,
} from './key-users.ts'
import {
  otherMachinesOf,
  planRotation,
  removalOf,
  type RotationFacts,
  type RotationStep,
} from './rotation-plan.ts'

/** client-go and most other clients read their token file again after a minute. */
const tokenRereadMs = 60_000

/**
 * One command may run three rotations: an unfinished one, one that another machine begins next, and the one
 * that the command requested.
 */
const rotationsMax = 3

/**
 * Replaces the keys that `target` names. A cluster runs one rotation at a time, so a rotation of other keys
 * is finished first. An unfinished one of the same keys is taken as the requested one. @throws CliError
 */
export async function rotateKeys(
  managed: ManagedCluster,
  attempt: OperationAttempt,
  target: string,
): Promise<KeyRotation> {
  // Join tokens are signed with the key of store-ca.
  const subjects = rotationSubjects.filter(
    (one) => target === 'all' || one === target || (one === 'store-ca' && target === 'machines'),
  )
  if (subjects.length === 0) throw new CliError({ code: 'E_USAGE', message: `unknown key "${target}"` })
  for (let count = 0; count < rotationsMax; count += 1) {
    const entry = admitRotation(managed, subjects)
    // Every process must be running to learn the new keys. This is checked only before the commit, because
    // afterwards the rotation itself stops processes.
    if (!entry.isCommitted)
      requireNoObstacle(
        'cannot rotate the keys',
        obstaclesIn(managed.cluster, await managed.supervisor.status()),
      )
    await runOperation(attempt, entry, rotationOperation(managed, entry.intent, attempt.signal))
    const finished = defined(readRotation(managed.platform.files, managed.dir), 'the rotation')
    if (finished.subjects.join() === subjects.join()) return { kind: 'rotation', id: finished.id, subjects }
  }
  throw new CliError({
    code: 'E_OPERATION',
    message: `did not replace ${subjects.join(', ')}`,
    found:
      'other machines kept starting rotations of other keys; run the command again when they have finished',
  })
}

/** Returns the unfinished rotation if there is one, and otherwise a new one of `wanted`. @throws CliError */
function admitRotation(
  managed: ManagedCluster,
  wanted: readonly RotationSubject[],
): JournalEntry<KeyRotation> {
  const { platform, dir, cluster, supervisor, journal } = managed
  const refusal = (found: string, fixes: CliError['fixes']) =>
    new CliError({ code: 'E_OPERATION', message: 'cannot rotate the keys', found, fixes })
  if (isWorker(cluster))
    throw refusal('a worker has none of them', [
      { command: 'skedia rotate', why: 'on a control-plane machine' },
    ])
  for (const machine of otherMachinesOf(cluster)) {
    const row = supervisor.remote?.state().machines.find(({ address }) => address === machine.address)
    if (row?.state !== 'up')
      throw refusal(`machine ${machine.address} is unreachable, and would be locked out`, [
        lostMachineFix(machine.address),
        removalOf(machine),
      ])
    if (row.version !== version)
      throw refusal(`machine ${row.address} runs Skedia ${row.version}`, [
        { command: 'skedia upgrade', why: `on ${row.address}` },
      ])
  }
  for (const { intent, ...progress } of journal.entries())
    if (intent.kind === 'rotation') return { intent, ...progress }
  const local = readRotation(platform.files, dir)
  const unfinished = cluster.registry?.rotation ?? (isUnfinished(local) ? local : undefined)
  const { id = toHex(platform.crypto.randomBytes(4)), subjects = wanted } = unfinished ?? {}
  return {
    ...newEntry<KeyRotation>({ kind: 'rotation', id, subjects }),
    isCommitted: unfinished !== undefined,
  }
}

export function rotationOperation(
  managed: ManagedCluster,
  intent: KeyRotation,
  signal: AbortSignal,
): ClusterOperation<RotationFacts, RotationStep> {
  const { platform, supervisor, dir } = managed
  return {
    observe: (timeoutMs) => observe(managed, timeoutMs),
    plan: (facts, progress) => planRotation(facts, intent, progress),
    perform: async (step, timeoutMs) => {
      switch (step.kind) {
        case 'install':
          return install(managed, step.goal)
        case 'restart':
        case 'start':
          await supervisor.stopProcess(step.process)
          return supervisor.start(({ name }) => name === step.process)
        case 'finish': {
          const local = readRotation(platform.files, dir)
          if (local === undefined) throw new Error('the record of the rotation has been deleted')
          const spent = step.goal.stage === 'drop' ? { roots: [], secret: undefined } : {}
          return writeRotation(platform.files, dir, { ...local, ...spent, isDone: true })
        }
        case 'announce': {
          const own = { [managed.cluster.machine?.number ?? 0]: readRotation(platform.files, dir) }
          const progress = { ...supervisor.remote?.state().rotations, ...own }
          const change = (registry: MachineRegistry) => withRotation(registry, step, progress)
          return managed.otherMachines().changeRegistry(change, timeoutMs)
        }
        case 'sign-secrets':
          return withApi(platform, managed, clearTokenSecrets)
        case 'pause':
          if (await withApi(platform, managed, hasPodsWithTokens))
            await sleep(platform.clock, tokenRereadMs, signal)
          return undefined
        default:
          return unreachable(step)
      }
    },
  }
}

async function observe(managed: ManagedCluster, timeoutMs: number): Promise<RotationFacts> {
  const { platform, supervisor, dir } = managed
  const own = readRotation(platform.files, dir)
  const isBetweenStages = !isWorker(managed.cluster) && own?.isDone !== false
  if (isBetweenStages) await supervisor.remote?.changeRegistry((registry) => registry, timeoutMs)
  const processes = await supervisor.observe()
  const remote = supervisor.remote?.state()
  return {
    own,
    processes,
    cluster: managed.cluster,
    status: await supervisor.status([...processes, ...(remote?.observations ?? [])]),
    others: remote?.rotations ?? {},
    reachable: supervisor.remote?.reachable() ?? [],
    staleObject: isBetweenStages && own ? await findStaleObject(managed, own) : undefined,
  }
}

/** A new CA must be published before it is used, and the old one must be gone before the rotation ends. */
async function findStaleObject(
  managed: ManagedCluster,
  { stage, subjects }: RotationGoal,
): Promise<string | undefined> {
  const { platform, paths } = managed
  if (stage === 'issue' && subjects.includes('service-account'))
    return withApi(platform, managed, findUnsignedSecret)
  if (stage !== 'trust' && stage !== 'drop') return undefined
  if (!subjects.includes('ca') && !subjects.includes('front-proxy-ca')) return undefined
  const keysIn = (bundle: string) => bundleEntriesOf(bundle).map((entry) => platform.x509.publicKeyIn(entry))
  const isStale = ({ ca, bundle }: PublishedBundle): boolean => {
    const published = keysIn(bundle)
    const trusted = keysIn(platform.files.readText(`${paths.pki}/${ca}.crt`))
    return stage === 'trust'
      ? trusted.some((key) => !published.includes(key))
      : published.some((key) => !trusted.includes(key))
  }
  const bundles = await withApi(platform, managed, listPublishedBundles)
  return bundles.find((one) => subjects.includes(one.ca) && isStale(one))?.object
}

async function install(managed: ManagedCluster, goal: RotationGoal): Promise<void> {
  const { platform, dir, cluster, paths } = managed
  const { files, crypto } = platform
  const begin = async () => {
    const secret =
      cluster.machine && goal.subjects.includes('machines') ? toHex(crypto.randomBytes(32)) : undefined
    const roots = isWorker(cluster) ? [] : await obtainRoots(managed, goal)
    return { roots, secret, secretDigest: secret && hexDigestOf(crypto, secret) }
  }
  const local = readRotation(files, dir)
  writeRotation(files, dir, { ...(local?.id === goal.id ? local : await begin()), ...goal, isDone: false })
  // Without this file, a worker requests new certificates, and receives the current CAs with them.
  if (isWorker(cluster)) files.remove(`${paths.pki}/issued.json`)
  await issueCertificates(managed)
}

/**
 * Fetches the new keys from another control-plane machine, or creates them. New keys do not pass through the
 * store, because anyone who has the old keys can still read the store.
 */
async function obtainRoots(managed: ManagedCluster, goal: RotationGoal): Promise<readonly NewRoot[]> {
  const { platform, cluster, supervisor } = managed
  for (const peer of otherMachinesOf(cluster).filter(({ role }) => role === 'control-plane')) {
    const roots = await supervisor.remote?.forward<readonly NewRoot[]>(peer, '/rotation', { id: goal.id })
    if (roots?.length) return roots
  }
  // No other machine has the new keys, so this one creates them. That is safe even if a machine that was lost
  // had created others: nothing is signed with new keys until every control-plane machine has them.
  return createRoots(platform.x509, cluster.name, goal)
}
