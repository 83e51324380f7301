/**
 * `skedia recover`: rebuilds the store from one surviving member after a majority is lost. The new store has
 * a new cluster id, which locks out old members, and higher revisions, which makes every watcher list again.
 */
import { isDefined } from '../../../lib/platform/narrowing.ts'
import { stretchMs } from '../../../lib/platform/timeouts/slowdown.ts'
import { affecting, obstaclesIn, requireNoObstacle } from '../obstacles.ts'
import { type ClusterFile, processNumberOf } from '../../definition/cluster-file.ts'
import { replan } from '../../definition/cluster-plan.ts'
import { machineOf, registryAfterReset, removedError } from '../../definition/machine-list.ts'
import { CliError, type Fix } from '../../../lib/component/cli-error.ts'
import { hasMemberData, newAsidePath } from '../../state/store/member-data.ts'
import { byNewestLog, foundedMembership } from '../../state/store/store-members.ts'
import { newToken } from '../../state/directory/control-file.ts'
import { type MemberDetail, memberStatusOf, type ProcessObservation } from '../../supervisor/observation.ts'
import { diagnoseQuorum, isDiverged, isForked } from '../../supervisor/quorum-diagnosis.ts'
import { planReady } from '../changes/change-step.ts'
import type { Rebuild } from '../../state/directory/intent.ts'
import { newEntry } from '../../state/directory/journal.ts'
import type { ManagedCluster } from '../managed-cluster.ts'
import type { RecoveryPlan } from '../../supervisor/operation-requests.ts'
import { type OperationAttempt, runOperation } from '../runner.ts'
import { defaultStepTimeoutMs } from '../step.ts'
import { rebuildOperation } from './rebuild.ts'

/** @throws CliError if recovery is unnecessary or impossible */
export async function planRecovery(managed: ManagedCluster): Promise<RecoveryPlan> {
  const { supervisor, platform, dir } = managed
  // Read the list of machines that are rebuilding before `announce`. The report of a machine that is cut off
  // would expire during that call.
  const rivals = supervisor.remote?.state().rebuilding ?? []
  await supervisor.remote?.announce()
  const { cluster } = managed
  if (cluster.isRemoved) throw removedError(cluster)
  if (rivals.length > 0)
    throw refusal(`machine ${rivals.join(' and ')} is recovering it`, { command: 'skedia status' })
  if (managed.journal.entries().some(({ intent }) => intent.kind === 'rebuild'))
    throw refusal('an earlier recovery has not finished', { command: 'skedia status' })
  const observations = await supervisor.observeAll()
  const status = await supervisor.status(observations)
  if (status.store === 'etcd')
    throw refusal('it is an external etcd', { command: 'etcdutl snapshot restore --help' })
  if (status.quorum && observations.some(isForked))
    throw refusal('one of its two histories still has a quorum', {
      command: 'skedia status',
      why: 'shows how to keep either history',
    })
  if (status.quorum)
    throw refusal('it has a quorum, so single members can be replaced without loss', {
      command: 'skedia member replace NAME',
    })
  const members = observations.filter(({ view }) => view.kind === 'store')
  const { majority, verdict, responding } = diagnoseQuorum(members)
  // On one machine the observations are current, even if a leader has not yet noticed that it is alone.
  const isMajorityRunning = cluster.machine === undefined ? responding >= majority : verdict === 'electing'
  if (isMajorityRunning) {
    const running = members.filter((one) => memberStatusOf(one) && !one.isCut).map(({ view }) => view.name)
    requireNoObstacle(
      'cannot recover the store while a majority of members is running',
      affecting(obstaclesIn(cluster, status), running),
    )
    throw refusal('a majority of members is running, and will elect a leader', { command: 'skedia status' })
  }
  const { name, revision, lastIndex } = chooseSurvivor(cluster, members)
  const unreachable = status.members.filter(
    (row) => row.term === null || (row.role === 'forked' && row.name !== name),
  )
  // After a fork, starting another member cannot avoid the loss.
  const worthStarting = members.some(isForked) ? [] : unreachable
  const remote = status.members
    .filter((row) => !row.dataLost)
    .map((row) => supervisor.remoteOwnerOf(row.name))
    .filter(isDefined)
  return {
    survivor: name,
    revision,
    lastIndex,
    unreachable: unreachable.map((row) => row.name),
    withData: worthStarting
      .filter((row) => hasMemberData(platform, dir, row.name) && !row.dataLost)
      .map((row) => row.name),
    possibleQuorum:
      remote.length >= majority
        ? remote.map(({ address }) => address)
        : (supervisor.remote?.state().lastSeenRebuilding ?? []),
  }
}

/** `survivor` is the one in the plan that the user confirmed. @throws CliError */
export async function recoverStore(
  managed: ManagedCluster,
  attempt: OperationAttempt,
  survivor: string,
): Promise<string> {
  const { platform, supervisor, cluster: before } = managed
  if ((await planRecovery(managed)).survivor !== survivor)
    throw refusal('the members have changed since the plan was shown', { command: 'skedia recover' })
  const users = supervisor.views().filter(({ kind }) => kind === 'store' || kind === 'apiserver')
  const intent: Rebuild = {
    kind: 'rebuild',
    cause: 'recover',
    aside: newAsidePath(managed),
    running: users.filter(({ phase }) => phase === 'running' || phase === 'waiting').map(({ name }) => name),
  }
  const cluster = replan(before, {
    token: newToken(platform),
    registry: registryAfterReset(before, platform.clock.wallMs()),
    membership: foundedMembership(before),
  })
  const material = {
    cluster,
    files: new Map(),
    source: { survivor },
    formerRevision: before.membership?.firstRevision,
  }
  await runOperation(
    attempt,
    newEntry(intent),
    rebuildOperation(managed, intent, { material, managed, signal: attempt.signal }),
  )
  await managed.waitFor(
    'the recovered store, which is complete, to serve',
    async () => {
      const processes = await supervisor.observe(['store', 'apiserver'])
      return users.every(({ name }) => planReady({ processes }, name) === undefined)
    },
    attempt.timeoutMs ?? stretchMs(defaultStepTimeoutMs, platform.clock.slowdown()),
  )
  const next = cluster.machine ? '. Other control-plane machines must join again with a new token' : ''
  return `recovered the store from ${survivor}; the old data is in ${intent.aside}${next}`
}

/** Chooses the member with the newest log, and among equals one on this machine. @throws CliError */
function chooseSurvivor(cluster: ClusterFile, members: readonly ProcessObservation[]) {
  const isRemote = ({ name }: { readonly name: string }) =>
    cluster.machine !== undefined && processNumberOf(name) !== cluster.machine.number
  const intact = members.filter(
    (one) => (memberStatusOf(one)?.activity?.lastIndex ?? 0) > 0 && !isDiverged(one),
  )
  // The user chooses a forked member's history by stopping all other members.
  const [best] = (intact.length > 0 ? intact : members.filter(isForked))
    .map((one) => memberStatusOf(one))
    .filter(isDefined)
    .map(logEndOf)
    .sort((one, other) => byNewestLog(one, other) || Number(isRemote(one)) - Number(isRemote(other)))
  if (best === undefined) throw refusal('no running member has data', { command: 'skedia status' })
  if (!isRemote(best)) return best
  throw refusal(`${best.name} has a more recent log`, {
    command: 'skedia recover',
    why: `on ${machineOf(cluster, best.name)?.address}`,
  })
}

function logEndOf({ name, revision, activity }: MemberDetail) {
  return { name, revision, lastIndex: activity?.lastIndex ?? 0, lastTerm: activity?.tailTerms.at(-1) ?? 0 }
}

function refusal(found: string, fix: Fix): CliError {
  return new CliError({ code: 'E_OPERATION', message: 'cannot recover the store', found, fixes: [fix] })
}
