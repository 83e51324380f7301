import * as fc from 'fast-check'
import t from 'tap'
import { labelSelectorFrom, matchesLabels, selectorFromLabels } from '../../lib/api/meta/selector.ts'
import { runs } from '../../lib/platform/testing/runs.ts'
import { podOfShape } from '../testing/objects.ts'
import { LabelIndex } from './label-index.ts'
import { podInfoOf } from './pod-info.ts'

const key = fc.constantFrom('a', 'b')
const requirement = fc.oneof(
  fc.record({
    key,
    operator: fc.constantFrom('In', 'NotIn'),
    values: fc.subarray(['x', 'y'], { minLength: 1 }),
  }),
  fc.record({ key, operator: fc.constantFrom('Exists', 'DoesNotExist') }),
)
const anyPod = fc
  .record({
    labels: fc.dictionary(key, fc.constantFrom('x', 'y')),
    labelSelector: fc.record({ matchExpressions: fc.array(requirement, { maxLength: 2 }) }),
    node: fc.constantFrom('n1', 'n2', 'n3', 'n4'),
  })
  .map(({ labels, labelSelector, node }) => {
    const podAntiAffinity = {
      requiredDuringSchedulingIgnoredDuringExecution: [{ topologyKey: 'k', labelSelector }],
    }
    const info = podInfoOf(podOfShape({ name: 'p', labels, spec: { affinity: { podAntiAffinity } } }))
    return { info, node, labels, selector: labelSelectorFrom(labelSelector) }
  })

void t.test('the index never misses a node as pods are removed, and ends up empty', async (t) => {
  const property = fc.property(fc.array(anyPod), anyPod, (placed, incoming) => {
    const index = new LabelIndex()
    for (const { node, info } of placed) index.count(node, info, 1)
    for (const { node, info, labels, selector } of placed) {
      if (matchesLabels(incoming.selector, labels) && !index.nodesFor([incoming.selector]).has(node))
        return false
      if (matchesLabels(selector, incoming.labels) && !index.nodesFor([], incoming.info).has(node))
        return false
      index.count(node, info, -1)
    }
    return index.nodesFor([incoming.selector], incoming.info).size === 0
  })
  await t.resolves(fc.assert(property, { numRuns: runs(300) }))
})

void t.test('a selector is looked up by its rarest label', async (t) => {
  const index = new LabelIndex()
  for (const name of ['n1', 'n2'])
    index.count(name, podInfoOf(podOfShape({ name, labels: { all: 'x', own: name } })), 1)
  t.same([...index.nodesFor([selectorFromLabels({ all: 'x', own: 'n2' })])], ['n2'])
})
