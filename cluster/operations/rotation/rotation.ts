/** The operation that replaces keys: it admits the command, observes for the plan, and performs its steps. */
import { defined, unreachable } from '../../../platform/assert.ts'
import { sleep } from '../../../platform/clock.ts'
import { toHex } from '../../../platform/hex.ts'
import { isWorker, type Registry } from '../../definition/cluster-file.ts'
import { digestOf, withRotation } from '../../definition/machine-list.ts'
import { isUnfinished, type RotationGoal, rotationSubjects } from '../../definition/rotation-goal.ts'
import type { Rotation } from '../../directory/intent.ts'
import { type Entry, newEntry } from '../../directory/journal.ts'
import { CliError } from '../../../component/cli-error.ts'
import { createRoots, entriesOf, type NewRoot, readRotation, writeRotation } from '../../pki/rotation-file.ts'
import { withApi } from '../../store/admin-clients.ts'
import { version } from '../../version.ts'
import { issueCertificates } from '../changes/change.ts'
import type { ManagedCluster } from '../managed-cluster.ts'
import type { Operation } from '../runner.ts'
import { clearTokenSecrets, findStaleRootCa, findUnsignedSecret, hasPodsWithTokens } from './key-users.ts'
import {
  otherMachinesOf,
  planRotation,
  removalOf,
  type RotationFacts,
  type RotationStep,
} from './rotation-plan.ts'

/** client-go and most other clients read their token file again after a minute. */
const tokenRereadMs = 60_000

/** Continues an unfinished rotation, whatever `target` says. @throws CliError */
export function admitRotation(managed: ManagedCluster, target: string): Entry<Rotation> {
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
  // Join tokens are signed with the key of store-ca.
  const isWanted = (one: string) =>
    target === 'all' || one === target || (one === 'store-ca' && target === 'machines')
  const { id = toHex(platform.crypto.randomBytes(4)), subjects = rotationSubjects.filter(isWanted) } =
    unfinished ?? {}
  return { ...newEntry<Rotation>({ kind: 'rotation', id, subjects }), isCommitted: unfinished !== undefined }
}

export function rotationOperation(
  managed: ManagedCluster,
  intent: Rotation,
  signal: AbortSignal,
): Operation<RotationFacts, RotationStep> {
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
          const local = defined(readRotation(platform.files, dir), 'the rotation')
          const spent = step.goal.stage === 'drop' ? { roots: [], secret: undefined } : {}
          return writeRotation(platform.files, dir, { ...local, ...spent, isDone: true })
        }
        case 'announce': {
          const own = { [managed.cluster.machine?.number ?? 0]: readRotation(platform.files, dir) }
          const progress = { ...supervisor.remote?.state().rotations, ...own }
          const change = (registry: Registry) => withRotation(registry, step, progress)
          return defined(supervisor.remote, 'the other machines').changeRegistry(change, timeoutMs)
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
  const ca = own?.roots.find(({ name }) => name === 'ca')
  const findStale = async (): Promise<string | undefined> => {
    if (own?.stage === 'issue' && own.subjects.includes('service-account'))
      return withApi(platform, managed, findUnsignedSecret)
    if (own?.stage !== 'trust' || ca === undefined) return undefined
    const { publicKeyIn } = platform.x509
    const isNew = (entry: string) => publicKeyIn(entry) === publicKeyIn(ca.privateKey)
    return withApi(platform, managed, (api) =>
      findStaleRootCa(api, (bundle) => entriesOf(bundle).some(isNew)),
    )
  }
  const [processes, remote] = [await supervisor.observe(), supervisor.remote?.state()]
  return {
    own,
    processes,
    cluster: managed.cluster,
    status: await supervisor.status([...processes, ...(remote?.observations ?? [])]),
    others: remote?.rotations ?? {},
    reachable: supervisor.remote?.reachable() ?? [],
    staleObject: isBetweenStages ? await findStale() : undefined,
  }
}

async function install(managed: ManagedCluster, goal: RotationGoal): Promise<void> {
  const { platform, dir, cluster, paths } = managed
  const { files, crypto } = platform
  const begin = async () => {
    const secret =
      cluster.machine && goal.subjects.includes('machines') ? toHex(crypto.randomBytes(32)) : undefined
    const roots = isWorker(cluster) ? [] : await obtainRoots(managed, goal)
    return { roots, secret, secretDigest: secret && digestOf(crypto, secret) }
  }
  const local = readRotation(files, dir)
  writeRotation(files, dir, { ...(local?.id === goal.id ? local : await begin()), ...goal, isDone: false })
  // A worker then asks for new certificates, and gets the present CAs with them.
  if (isWorker(cluster)) files.remove(`${paths.pki}/issued.json`)
  await issueCertificates(managed)
}

/** New keys travel between machines directly. Whoever has the old ones can still read the store. */
async function obtainRoots(managed: ManagedCluster, goal: RotationGoal): Promise<readonly NewRoot[]> {
  const { platform, cluster, supervisor } = managed
  for (const peer of otherMachinesOf(cluster).filter(({ role }) => role === 'control-plane')) {
    const roots = await supervisor.remote?.forward<readonly NewRoot[]>(peer, '/rotation', { id: goal.id })
    if (roots?.length) return roots
  }
  // It is the first machine's turn. Had the keys been used, every control-plane machine would have them.
  return createRoots(platform.x509, cluster.name, goal)
}
