import t from 'tap'
import { generateScenario } from '../index.ts'
import { layerNamed, loadScenario } from '../layers/catalog.ts'

const saved = (scenario: unknown): Record<string, unknown> => JSON.parse(JSON.stringify(scenario))

for (const name of ['api', 'controllers', 'plane']) {
  t.test(`a scenario of the ${name} layer can be saved, and shrinks to valid ones`, async (t) => {
    const layer = await layerNamed(name).load()
    const scenario = layer.scenarioOf(3n)
    t.same(saved(layer.parse(saved(scenario))), saved(scenario))
    const action = {
      atMs: 0,
      user: 0,
      workload: 'replicasets',
      verb: 'scale',
      values: { name: 'b', replicas: 4 },
    }
    const small = layer.parse({ ...saved(scenario), actions: [action] })
    const simpler = [...layer.simplerThan(small, 1000)].map(
      (each) => saved(layer.parse(saved(each)))['actions'],
    )
    t.ok(
      simpler.some((actions) => JSON.stringify(actions) === '[]'),
      'without the action',
    )
    t.ok(
      simpler.some((actions) => JSON.stringify(actions).includes('"name":"a"')),
      'with a simpler value',
    )
    const wrong = { ...action, values: { name: 'b', replicas: 99 } }
    t.throws(
      () => layer.parse({ ...saved(scenario), actions: [wrong] }),
      /actions\[0\]\.values\.replicas must be one of/,
    )
    t.throws(
      () => layer.parse({ ...saved(scenario), actions: [{ ...action, verb: 'fly' }] }),
      /actions\[0\]\.verb must be/,
    )
  })
}

t.test('a whole-stack scenario of release 0.2.0, which has no actions, gets those of its seed', async (t) => {
  const { layer, scenario } = await loadScenario(saved(generateScenario('plane', 5n)))
  t.notOk('actions' in scenario)
  t.same(layer.describe(scenario), layer.describe(layer.scenarioOf(5n)))
})
