/**
 * Holds the model API to the real apiserver: the same generated actions, one at a time, must have the same
 * outcomes and leave the same objects. Both run under the audit, which checks their lists and watches.
 */
import t from 'tap'
import { withValueAt } from '../../../../lib/api/meta/json.ts'
import { ApiError } from '../../../../lib/api/meta/status.ts'
import { priorityClasses } from '../../../../lib/api/scheduling/priority-class.ts'
import type { ComponentClient } from '../../../../lib/client/index.ts'
import { type ApiBackend, clientOfBackend } from '../../../../lib/client/model/api-backend.ts'
import { emptyClient } from '../../../../lib/client/model/discovery.ts'
import { ModelApi } from '../../../../lib/client/model/model-api.ts'
import { ObjectLog, type LoggedObject } from '../../../../lib/client/model/object-log.ts'
import { defined } from '../../../../lib/platform/assert.ts'
import { describeDifference } from '../../../checkers/audit/write-checks.ts'
import { type UserAction, inOwnNamespace, sampleActions } from '../../../workloads/actions.ts'
import { simWorkloads } from '../../../workloads/catalog.ts'
import { Users } from '../../../workloads/users.ts'
import { auditOf, userClients } from '../api/apiservers.ts'
import { assemble } from '../api/layer.ts'
import { noRequestFaults } from '../../faults/request-faults.ts'
import { ModelLink } from '../../run/model-link.ts'
import { namespacePrefix } from '../../run/playback.ts'
import { Simulation } from '../../run/simulation.ts'
import { modelBackend } from './model-client.ts'

t.setTimeout(300_000)

/** Requests that the model does not serve, or whose outcome depends on what a server generates. */
function isComparable({ verb, values }: UserAction): boolean {
  const isGenerated =
    values['name'] === '' ||
    [
      'create-pod',
      'create-volumes',
      'provision',
      'strand-pod',
      'join-with-pod',
      'isolate',
      'fill',
      'drain',
    ].includes(verb)
  return !isGenerated && !['get', 'list', 'watch', 'apply', 'extend-range'].includes(verb)
}

const compared = simWorkloads.filter(
  ({ name }) => !['allocations', 'custom-resources', 'access', 'csi'].includes(name),
)
const beyondQuota = ['a', 'ab', 'b', 'c', 'a'].map((name): UserAction => {
  const values = { name, tier: 'front', isHeld: false, dryRun: false, isNeighbour: false }
  return { atMs: 0, user: 0, workload: 'admission', verb: 'create', values }
})
const actions = sampleActions({ workloads: compared, startMs: 0, endMs: 1000, bursts: 12, burstMax: 3 }, 1)
  .concat(beyondQuota)
  .filter(isComparable)
  .map((action, index) => ({
    ...inOwnNamespace(action),
    atMs: index * 100,
  }))

async function play(server: 'model' | 'real') {
  const simulation = new Simulation(1n)
  const { world, outside } = simulation
  const objects = new ObjectLog(() => world.nowMs)
  const { store, faults } = assemble(simulation, {
    hasProgress: true,
    rates: noRequestFaults,
    faultsEndMs: 0,
    // The model never runs out of addresses.
    serviceCidr: '10.96.0.0/24',
  })
  const outcomes: string[] = []
  const recording = (backend: ApiBackend): ApiBackend => ({
    ...backend,
    write: (write) => {
      const index =
        outcomes.push(`${write.verb} ${write.kind.resource}/${write.name}/${write.subresource}`) - 1
      const response = backend.write(write)
      response.catch((error: unknown) => (outcomes[index] += ` ${outcomeOf(error)}`))
      return response
    },
  })
  let client: ComponentClient
  if (server === 'real') {
    store.listeners.add(({ event }) => objects.recordKey(event.kv, event.type === 'delete'))
    client = defined(userClients(simulation, auditOf(simulation, objects), recording)[0], 'a client')
    simulation.slots.get('a1')?.start()
  } else {
    const process = world.startProcess({ name: 'user', machine: world.machine('user') })
    const backend = modelBackend(
      new ModelApi(outside, objects),
      new ModelLink(simulation, faults, process, 'a1'),
      { isClosed: false },
    )
    const originOf = () => ({ author: 'user', process: 'user' })
    client = auditOf(simulation, objects).client(
      clientOfBackend(backend, originOf, emptyClient),
      originOf,
      recording,
    )
  }
  const check = (checker: string, _subject: string, find: () => string | undefined) => {
    const problem = find()
    if (problem) simulation.violate(checker, problem)
  }
  const users = new Users({
    platform: outside,
    objects,
    clients: [client],
    actions,
    check,
    prefix: namespacePrefix,
    signal: new AbortController().signal,
  })
  const main = async () => {
    await simulation.sleep(1000)
    await users.setUp()
    outcomes.length = 0
    await users.act(2000)
    await simulation.eventually('the informers', 10_000, () => users.findProblem())
  }
  await simulation.run(main(), {})
  const own = objects.changes.filter(
    ({ kind, key }) =>
      key.startsWith(namespacePrefix) ||
      kind.kind === 'Node' ||
      (kind.kind === priorityClasses.kind && key === 'high'),
  )
  const state = Object.fromEntries(
    own.map(({ kind, key, after }) => [`${kind.kind} ${key}`, after && comparable(after)]),
  )
  return { violations: simulation.violations, outcomes, state }
}

/** Only the real client obeys Retry-After, and its user gives up before the next attempt. */
function outcomeOf(error: unknown) {
  return error instanceof ApiError && !error.status.details?.retryAfterSeconds ? error.code : 'abandoned'
}

/** Without generated values, and without the token volume that the model does not add to pods. */
function comparable(object: LoggedObject): unknown {
  const text = JSON.stringify(withValueAt(object, ['metadata', 'managedFields'], []))
  const ignored =
    /^(uid|clusterIPs?|serviceAccount(Name)?|volumeMounts|deletionTimestamp|disruptedPods|.*controller-uid)$/
  return JSON.parse(text, (field, value) =>
    ignored.test(field) || (field === 'volumes' && object.kind === 'Pod') ? undefined : value,
  )
}

t.test('the model and the real apiserver respond alike to the actions of the workloads', async (t) => {
  const model = await play('model')
  const real = await play('real')
  t.same([model.violations, real.violations], [[], []])
  // The requests of one action can race.
  t.same(model.outcomes.toSorted(), real.outcomes.toSorted())
  t.equal(describeDifference(real.state, model.state), '')
  for (const code of [403, 404, 409])
    t.ok(
      real.outcomes.some((outcome) => outcome.endsWith(` ${code}`)),
      `a request fails with ${code}`,
    )
})
