import t from 'tap'
import { defaultFeatures } from '../features.ts'
import { trusted } from '../meta/json.ts'
import type { FlowSchema, PriorityLevelConfiguration } from '../types.ts'
import { flowSchemaObjects, priorityLevelObjects } from './bootstrap-objects.ts'
import { flowSchemas } from './flow-schema.ts'
import { priorityLevelConfigurations } from './priority-level-configuration.ts'

const fields = (problems: readonly { readonly field: string }[]) => problems.map(({ field }) => field)

void t.test('the bootstrap objects are valid and fully defaulted', (t) => {
  for (const schema of flowSchemaObjects) {
    t.same(flowSchemas.validate(schema, defaultFeatures), [])
    t.same(flowSchemas.setDefaults(schema), schema)
  }
  for (const level of priorityLevelObjects) {
    t.same(priorityLevelConfigurations.validate(level, defaultFeatures), [])
    t.same(priorityLevelConfigurations.setDefaults(level), level)
  }
  t.end()
})

void t.test('a FlowSchema with invalid rules or a reserved precedence is rejected', (t) => {
  const problems = (spec: unknown, name = 'x') =>
    fields(flowSchemas.validate(trusted<FlowSchema>({ metadata: { name }, spec }), defaultFeatures))
  const level = { name: 'global-default' }
  const subjects = [{ kind: 'User', user: { name: 'jane' } }]
  const rule = { verbs: ['get'], apiGroups: [''], resources: ['pods'], namespaces: ['*'] }
  const good = { priorityLevelConfiguration: level, rules: [{ subjects, resourceRules: [rule] }] }
  t.same(problems(good), [])
  t.same(problems({ ...good, matchingPrecedence: 1 }), ['spec.matchingPrecedence'])
  t.same(problems({ priorityLevelConfiguration: { name: '' } }), ['spec.priorityLevelConfiguration.name'])
  t.same(problems({ ...good, distinguisherMethod: { type: 'ByIp' } }), ['spec.distinguisherMethod.type'])
  t.same(problems({ ...good, rules: [{ subjects: [] }] }), ['spec.rules[0].subjects', 'spec.rules[0]'])
  t.same(problems({ ...good, rules: [{ subjects: [{ kind: 'User' }], resourceRules: [rule] }] }), [
    'spec.rules[0].subjects[0].user',
  ])
  t.same(
    problems({
      ...good,
      rules: [{ subjects, resourceRules: [{ ...rule, verbs: ['get', '*'], namespaces: [] }] }],
    }),
    ['spec.rules[0].resourceRules[0].verbs', 'spec.rules[0].resourceRules[0].namespaces'],
  )
  t.same(
    problems({
      ...good,
      rules: [{ subjects, nonResourceRules: [{ verbs: ['get'], nonResourceURLs: ['x*'] }] }],
    }),
    ['spec.rules[0].nonResourceRules[0].nonResourceURLs[0]'],
  )
  t.same(problems(good, 'catch-all'), ['spec'])
  t.end()
})

void t.test('the seats and queues of a priority level are validated', (t) => {
  const problems = (limited: unknown, name = 'x', type = 'Limited') =>
    fields(
      priorityLevelConfigurations.validate(
        trusted<PriorityLevelConfiguration>({ metadata: { name }, spec: { type, limited } }),
        defaultFeatures,
      ),
    )
  const queue = (queuing: unknown) => ({ limitResponse: { type: 'Queue', queuing } })
  const good = { queues: 64, handSize: 8, queueLengthLimit: 50 }
  t.same(problems(queue(good)), [])
  t.same(problems({ ...queue(good), lendablePercent: 101 }), ['spec.limited.lendablePercent'])
  t.same(problems(queue({ ...good, handSize: 65 })), ['spec.limited.limitResponse.queuing.handSize'])
  t.same(problems(queue({ ...good, queues: 10_000_000 })), ['spec.limited.limitResponse.queuing.handSize'])
  t.same(problems(queue(undefined)), ['spec.limited.limitResponse.queuing'])
  t.same(problems({ limitResponse: { type: 'Wait' } }), ['spec.limited.limitResponse.type'])
  t.same(problems(undefined), ['spec.limited'])
  t.same(problems(undefined, 'x', 'Exempt'), ['spec.type'])
  t.same(problems({ limitResponse: { type: 'Reject' }, nominalConcurrencyShares: 7 }, 'catch-all'), ['spec'])
  t.end()
})
