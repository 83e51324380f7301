import t from 'tap'
import type { ApiObject } from '../../lib/client/index.ts'
import type { Exemption } from './exemptions.ts'
import { Normalizer, type StateSnapshot } from './snapshot.ts'
import { type VerdictEvidence, racesOf, referenceVariationsOf, trialVerdictOf } from './verdict.ts'

const object = (kind: string, name: string, fields = {}, metadata = {}): ApiObject => ({
  apiVersion: kind === 'Thing' ? 'example.com/v1' : 'v1',
  kind,
  metadata: { name, uid: name, ...metadata },
  ...fields,
})
const state = (...objects: ApiObject[]) => new Normalizer(['Thing:status.tries']).snapshot(objects, [])
const thing = (fields: object, metadata = {}) => state(object('Thing', 'a', fields, metadata))
const things = (...ids: number[]) => state(...ids.map((id) => object('Thing', `a-${id}`)))
const phase = (value: string, rest = {}) => thing({ status: { phase: value, ...rest } })
const conditions = (...texts: string[]) =>
  thing({
    status: { conditions: texts.map((text) => text.split('=')).map(([type, status]) => ({ type, status })) },
  })
const passwords = (...values: (string | undefined)[]) =>
  state(...values.map((password, index) => object('Secret', `s${index}`, { data: password && { password } })))
const set = (replicas: number, image = 'a') => object('StatefulSet', 'a', { spec: { replicas, image } })
const annotated = (hash: string | undefined, { owner = 'a', template = '1' } = {}) =>
  thing(
    { spec: { template: { metadata: { annotations: { hash: template } } } } },
    { annotations: { 'input-hash': hash, owner } },
  )
const pod = object('Pod', 'a')
const claim = object('PersistentVolumeClaim', 'a')
const problemsOf = (reference: StateSnapshot, actual: StateSnapshot) =>
  trialVerdictOf({ references: [reference] }, actual).problems

const planted: Record<
  Exemption,
  VerdictEvidence & { harmless: StateSnapshot; bugs: Record<string, StateSnapshot> }
> = {
  varyingCount: {
    references: [things(1), things(2, 3)],
    harmless: things(4, 5),
    bugs: { 'a duplicate': things(4, 5, 6), 'the loss of all objects': things() },
  },
  varyingValue: {
    references: [passwords('a', 'a', 'x'), passwords('b', 'b', 'y')],
    harmless: passwords('c', 'c', 'z'),
    bugs: {
      'two copies of a password that differ': passwords('c', 'd', 'z'),
      'a missing password': passwords('c', 'c', undefined),
    },
  },
  randomKey: {
    references: ['x', 'y'].map((key) => thing({ status: { pods: { total: 1, [key]: 1 } } })),
    harmless: thing({ status: { pods: { total: 1, z: 1 } } }),
    bugs: {
      'a wrong entry of that map': thing({ status: { pods: { total: 2, z: 1 } } }),
      'a new field beside it': thing({ status: { pods: { total: 1, z: 1 }, error: 'lost' } }),
    },
  },
  conditionLog: {
    references: [conditions('Ready=False', 'Ready=True')],
    harmless: conditions('Ready=False', 'Error=True', 'Ready=True'),
    bugs: { 'a log that ends unready': conditions('Ready=True', 'Ready=False') },
  },
  absentCondition: {
    references: [conditions('Ready=True')],
    harmless: conditions('Ready=True', 'Degraded=False'),
    bugs: { 'a new true condition': conditions('Ready=True', 'Degraded=True'), 'a lost one': conditions() },
  },
  replacedPod: {
    references: [state(pod, claim)],
    harmless: { ...state(pod, claim), deleted: ['Pod a'] },
    bugs: {
      'a pod without a replacement': { ...state(claim), deleted: ['Pod a'] },
      'a replaced claim': { ...state(pod, claim), deleted: ['PersistentVolumeClaim a'] },
    },
  },
  unreachablePods: {
    lacksStub: true,
    references: [phase('Connecting')],
    harmless: phase('Waiting'),
    bugs: { 'a wrong spec': thing({ spec: { size: 2 }, status: { phase: 'Waiting' } }) },
  },
  missedStep: {
    references: [state(set(3), claim)],
    alternatives: [state(set(2))],
    harmless: state(set(3)),
    bugs: { 'a state of neither history': state(set(3, 'b')), 'a size that depends on it': state(set(2)) },
  },
  oldSpec: {
    hasOldSpec: true,
    references: [state(claim)],
    harmless: state(claim, object('ControllerRevision', 'a')),
    bugs: { 'a replaced claim': { ...state(claim), deleted: ['PersistentVolumeClaim a'] } },
  },
  earlierObjects: {
    isAcrossPaths: true,
    references: [state(set(1))],
    harmless: { ...state(set(1), claim), deleted: ['StatefulSet a'] },
    bugs: { 'a leaked Service': state(set(1), object('Service', 'a')) },
  },
  earlierStatus: {
    isAcrossPaths: true,
    references: [phase('Running')],
    harmless: phase('Running', { upgrades: 1 }),
    bugs: { 'an upgrade that never ends': phase('Upgrading', { upgrades: 1 }) },
  },
  opaqueAnnotation: {
    isAcrossPaths: true,
    references: [annotated('1')],
    harmless: annotated('2'),
    bugs: {
      'an outdated annotation': annotated('2', { owner: 'b' }),
      'an outdated hash in a pod template': annotated('2', { template: '2' }),
      'a lost hash': annotated(undefined),
    },
  },
}

for (const [name, { harmless, bugs, ...evidence }] of Object.entries(planted))
  t.test(`the exemption ${name} excuses a harmless difference and hides no bug`, async (t) => {
    const { problems, exempted } = trialVerdictOf(evidence, harmless)
    t.same(problems, [])
    t.ok(exempted.some(({ exemption }) => exemption === name))
    for (const [bug, actual] of Object.entries(bugs))
      t.equal(trialVerdictOf(evidence, actual).problems.length, 1, bug)
    if (Object.keys(evidence).length > 1)
      t.notSame(
        trialVerdictOf({ references: evidence.references }, harmless).problems,
        [],
        'it needs its circumstance',
      )
  })

t.test('a faulty run that appends a condition does not switch off their comparison', async (t) => {
  const [problem] = problemsOf(conditions('Ready=True'), conditions('Ready=True', 'Ready=False'))
  t.ok(problem?.details.includes('+ status.conditions[Ready].status: "False"'))
  t.notSame(problemsOf(conditions('Ready=True'), conditions('Ready=False', 'Ready=True')), [])
})

t.test('a phase that differs between identical runs is a race, and excuses no third value', async (t) => {
  const running = phase('Running', { id: 1 })
  const pending = phase('Pending', { id: 2 })
  t.same(racesOf({ references: [running] }, pending), [
    {
      type: 'different',
      subject: 'Thing a',
      details: ['- status.phase: "Running"', '+ status.phase: "Pending"'],
    },
  ])
  t.same(referenceVariationsOf([running, pending]).fields, ['Thing a status.id', 'Thing a status.phase'])
  t.equal(trialVerdictOf({ references: [running, pending] }, phase('Failed', { id: 3 })).problems.length, 1)
})

t.test('a spec that differs between identical runs is a race, unless chance explains it', async (t) => {
  const owner = object('Thing', 'a', {
    spec: { size: 4, branch: 'release', port: 80, zones: ['east', 'west'] },
  })
  const run = (spec: object) => state(owner, object('Deployment', 'a', { spec }))
  const isRace = (one: object, other: object) => racesOf({ references: [run(one)] }, run(other)).length > 0
  t.ok(isRace({ replicas: 3 }, { replicas: 4 }))
  t.ok(isRace({ containers: [{ image: 'a:1' }] }, { containers: [{ image: 'a:2' }] }))
  t.ok(isRace({ args: ['--branch=main'] }, { args: ['--branch=release'] }))
  t.ok(isRace({ port: 80 }, { port: 81 }))
  const harmless = {
    name: ['release-x7k2p', 'release-9qwe4'],
    password: ['hunter2', 'swordfish'],
    startedAt: [1767225600, 1767225601],
    nodePort: [30001, 31234],
    shard: [4, 2],
    zone: ['east', 'west'],
    keys: [{ x7k2p: 'release' }, { q9we4: 'release' }],
    env: [
      ['release', 'hunter2'],
      ['swordfish', 'release'],
    ],
  }
  for (const [key, [one, other]] of Object.entries(harmless))
    t.notOk(isRace({ [key]: one }, { [key]: other }), key)
  t.same(racesOf({ references: [passwords('a')] }, passwords('b')), [])
})

t.test('times, the order of conditions and ignored fields are not differences', async (t) => {
  const after = (tries: number) => thing({ status: { tries, at: `2026-01-01T00:00:0${tries}Z` } })
  t.same(problemsOf(after(1), after(2)), [])
  t.same(problemsOf(conditions('A=True', 'B=True'), conditions('B=True', 'A=True')), [])
})

t.test('objects with generated or random names are counted', async (t) => {
  for (const generateName of ['a-', undefined]) {
    const named = (...ids: number[]) =>
      state(...ids.map((id) => object('Thing', `a-0000${id}`, {}, { generateName })))
    const evidence = { references: [named(1), named(2)] }
    t.same(trialVerdictOf(evidence, named(3)).problems, [])
    t.match(trialVerdictOf(evidence, named(3, 4)).problems, [{ type: 'duplicated' }])
    t.match(trialVerdictOf(evidence, named()).problems, [{ type: 'missing' }])
    t.equal(referenceVariationsOf([named(1), named(2, 3)]).counts.length, 1)
  }
})

t.test('an extra object has leaked, and a deleted one is either replaced or terminating', async (t) => {
  const deleted = ['Thing a']
  t.match(problemsOf(thing({}), { ...state(object('Thing', 'a'), object('Thing', 'b')), deleted }), [
    { type: 'wrongly deleted', subject: 'Thing a', details: [/is a replacement/] },
    { type: 'leaked', subject: 'Thing b' },
  ])
  t.match(problemsOf(thing({}), { ...thing({}, { deletionTimestamp: 'now' }), deleted }), [
    { details: [/is terminating/] },
  ])
})

t.test('a pod that every reference restarts must be restarted, unless that is ignored', async (t) => {
  const createdIn = (step: number, ...ignore: string[]) =>
    new Normalizer(ignore).snapshot([pod], [], new Map([['a', step]]))
  t.match(problemsOf(createdIn(2), createdIn(1)), [{ details: [/replacement/, '+ metadata.uid: unchanged'] }])
  t.same(problemsOf(createdIn(1), createdIn(2)), [])
  t.same(problemsOf(createdIn(2, 'Pod:metadata.uid'), createdIn(1, 'Pod:metadata.uid')), [])
})

t.test('the ServiceAccount of a built-in controller is not a leak', async (t) => {
  const account = object('ServiceAccount', 'generic-garbage-collector', {}, { namespace: 'kube-system' })
  t.same(problemsOf(state(), state(account)), [])
})
