/** `test/upstream/cel/` compares the functions with Kubernetes'. This tests where they are checked. */
import t from 'tap'
import { mutatingAdmissionPolicies } from '../admissionregistration/mutating-admission-policy.ts'
import { validateMatchConditions } from '../admissionregistration/expressions.ts'
import { schemaProblems } from '../apiextensions/schema-validation.ts'
import { type Features, type SupportedVersion, resolveFeatures } from '../features.ts'
import type { FieldErrors } from '../meta/field-checks.ts'
import { selectorProblems } from '../resource/device-selector.ts'
import { compile } from './program.ts'
import { string } from './types.ts'

const places = {
  rule(rule: string, features: Features): FieldErrors {
    const steps = schemaProblems(
      { type: 'object', 'x-kubernetes-validations': [{ rule }] },
      's',
      false,
      features,
    )
    for (;;) {
      const step = steps.next()
      if (step.done) return step.value
    }
  },
  condition: (expression: string, features: Features) =>
    validateMatchConditions([{ name: 'a', expression }], 'c', features),
  selector: (expression: string, features: Features) =>
    selectorProblems('s', [{ cel: { expression } }], features),
  mutation(value: string, features: Features): FieldErrors {
    const jsonPatch = { expression: `[JSONPatch{op: 'add', path: '/a', value: ${value}}]` }
    const spec = { mutations: [{ patchType: 'JSONPatch' as const, jsonPatch }] }
    const policy = {
      apiVersion: 'admissionregistration.k8s.io/v1',
      kind: 'MutatingAdmissionPolicy',
      metadata: {},
      spec,
    } as const
    return mutatingAdmissionPolicies
      .validate(policy, features)
      .filter(({ field }) => field.endsWith('.expression'))
  },
}

const everywhere = Object.keys(places)
const cases: readonly (readonly [string, SupportedVersion, readonly string[]])[] = [
  ["'ab'.reverse() == 'ba'", '1.36', []],
  ['[1, 2].reverse() == [2, 1]', '1.34', []],
  ['[1, 2].reverse() == [2, 1]', '1.35', everywhere],
  ['[1, 2].sortBy(x, [x]) == [1, 2]', '1.35', []],
  ["isSemver('1.0.0')", '1.33', ['selector']],
  ["isSemver('1.0.0')", '1.34', everywhere],
  ["sign(quantity('1')) == 1", '1.33', everywhere],
  ['cel.bind(x, true, x)', '1.36', ['selector']],
  ["jsonpatch.escapeKey('/') == '~1'", '1.36', ['mutation']],
]

for (const [expression, version, expected] of cases)
  void t.test(`${version} accepts ${expression} in ${expected.join(', ') || 'no place'}`, async (t) => {
    const features = resolveFeatures({ version })
    const accepting = Object.entries(places).filter(([, check]) => check(expression, features).length === 0)
    t.same(
      accepting.map(([place]) => place),
      expected,
    )
  })

void t.test('a stored expression can call what a new one cannot', async (t) => {
  const program = compile("'ab'.reverse() == 'ba' && quantity('-1').sign() == sign(quantity('-2'))", {
    variables: new Map(),
  })
  t.equal(program.evaluate(new Map()), true)
})

void t.test('a stored expression keeps its result although Kubernetes infers another type', async (t) => {
  const program = compile("dyn(['b', 'a']).distinct().sort()[0]", {
    variables: new Map(),
    resultTypes: [string],
  })
  t.equal(program.evaluate(new Map()), 'a')
  t.match(program.portabilityProblem({ minor: 36 }), {
    message: /must evaluate to string/,
    isTolerable: true,
  })
})

const tolerated = [
  'dyn(true)',
  "[dyn(1), size('a')].size() == 2",
  "'%f'.format([1]) == '1.000000'",
  "'%s'.format(['a', 'b']) == 'a'",
  'duration(5) > duration(0)',
  "timestamp('2024-01-01T00:00:00z').getFullYear() == 2024",
  '[true][0u]',
  "matches('(', '.')",
]

for (const expression of tolerated)
  void t.test(`${expression} still works, but Kubernetes refuses it`, async (t) => {
    t.equal(compile(expression, { variables: new Map() }).evaluate(new Map()), true)
    for (const check of [places.rule, places.condition])
      t.match(check(expression, resolveFeatures()), [{ isTolerable: true }])
  })
