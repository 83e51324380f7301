import t from 'tap'
import { defaultFeatures } from '../features.ts'
import type { LimitRange } from '../types.ts'
import { limitRanges } from './limit-range.ts'

function problems(...limits: readonly object[]): readonly string[] {
  const range = { metadata: { name: 'r' }, spec: { limits } } as unknown as LimitRange // unsafe: test fixture
  return (limitRanges.validate?.(range, defaultFeatures) ?? []).map(
    ({ field, message }) => `${field}: ${message}`,
  )
}

const wrong: readonly (readonly [item: object, problem: string])[] = [
  [
    { type: 'Pod', default: { cpu: '1' } },
    "spec.limits[0].default: Forbidden: may not be specified when `type` is 'Pod'",
  ],
  [
    { type: 'PersistentVolumeClaim' },
    'spec.limits[0].limits: Required value: either minimum or maximum storage value is required, but neither was provided',
  ],
  [
    { type: 'Box' },
    'spec.limits[0].type: Invalid value: "Box": must be a standard limit type or fully qualified',
  ],
  [
    { type: 'Container', max: { cups: '1' } },
    'spec.limits[0].max[cups]: Invalid value: "cups": must be a standard resource type or fully qualified',
  ],
  [
    { type: 'Container', min: { cpu: '2' }, max: { cpu: '1000m' } },
    'spec.limits[0].min[cpu]: Invalid value: "2": min value 2 is greater than max value 1',
  ],
  [
    { type: 'Container', min: { cpu: '2' }, default: { cpu: '1' } },
    'spec.limits[0].default[cpu]: Invalid value: "2": min value 2 is greater than default value 1',
  ],
  [
    { type: 'Container', maxLimitRequestRatio: { cpu: '500m' } },
    'spec.limits[0].maxLimitRequestRatio[cpu]: Invalid value: "500m": ratio 500m is less than 1',
  ],
  [
    { type: 'Container', min: { cpu: '1' }, max: { cpu: '2' }, maxLimitRequestRatio: { cpu: '3' } },
    'spec.limits[0].maxLimitRequestRatio[cpu]: Invalid value: "3": ratio 3 is greater than max/min = 2.000000',
  ],
  [
    { type: 'Container', default: { 'x.io/gpu': '2' }, defaultRequest: { 'x.io/gpu': '1' } },
    'spec.limits[0].defaultRequest[x.io/gpu]: Invalid value: "1": default value 2 must equal to defaultRequest value 1 in x.io/gpu',
  ],
]

void t.test('the fields of a limit must be consistent', async (t) => {
  for (const [item, problem] of wrong) t.same(problems(item), [problem])
  const valid = {
    type: 'Container',
    min: { cpu: '100m' },
    defaultRequest: { cpu: '200m' },
    default: { cpu: '500m' },
    max: { cpu: '1' },
    maxLimitRequestRatio: { cpu: '10' },
  }
  t.same(problems(valid, { type: 'Pod', max: { cpu: '2' } }), [])
  t.match(problems(valid, valid), ['spec.limits[1].type: Duplicate value: "Container"'])
})
