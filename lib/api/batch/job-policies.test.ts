import t from 'tap'
import { defaultFeatures } from '../features.ts'
import type { JobSpec } from '../types.ts'
import { setJobSpecDefaults, validateJobSpec } from './job-spec.ts'

const container = { name: 'c', image: 'i:1' }
const template = { spec: { restartPolicy: 'Never', containers: [container] } }

/** Returns the field and message of each validation error. */
function problemsOf(spec: Partial<JobSpec>): readonly string[] {
  const full = setJobSpecDefaults({ template, ...spec })
  return validateJobSpec(full, 'spec', defaultFeatures).map(({ field, message }) => `${field} ${message}`)
}

const rule = (fields: object) => ({ podFailurePolicy: { rules: [{ action: 'Ignore', ...fields }] } })
const conditions = { onPodConditions: [{ type: 'DisruptionTarget' }] }

t.test('documented failure policies are accepted, and the condition status defaults to True', (t) => {
  const onExitCodes = { containerName: 'c', operator: 'In', values: [1, 42] }
  t.same(problemsOf(rule({ onExitCodes })), [])
  t.same(problemsOf(rule(conditions)), [])
  const spec = setJobSpecDefaults({ template, ...rule(conditions) })
  t.match(spec, {
    podReplacementPolicy: 'Failed',
    podFailurePolicy: { rules: [{ onPodConditions: [{ status: 'True' }] }] },
  })
  t.end()
})

t.test('invalid policies are rejected', (t) => {
  const refused = (spec: Partial<JobSpec>, pattern: RegExp) => {
    t.match(problemsOf(spec), [pattern], String(pattern))
  }
  const codes = (fields: object) => rule({ onExitCodes: { operator: 'In', values: [1], ...fields } })
  refused(rule({}), /specifying one of/)
  refused(codes({ values: [0] }), /must not be 0/)
  refused(codes({ values: [2, 1] }), /must be ordered/)
  refused(codes({ containerName: 'x' }), /container or initContainer names/)
  refused(rule({ ...conditions, action: 'FailIndex' }), /backoffLimitPerIndex to be set/)
  const restarting = { spec: { ...template.spec, restartPolicy: 'OnFailure' } }
  refused({ ...rule(conditions), template: restarting }, /^spec.template.spec.restartPolicy .*only "Never"/)
  refused({ backoffLimitPerIndex: 1 }, /^spec.backoffLimitPerIndex .*indexed completion mode/)
  refused({ managedBy: 'me' }, /domain-prefixed path/)
  const indexed = { completionMode: 'Indexed', completions: 3 }
  refused({ ...indexed, maxFailedIndexes: 1 }, /when maxFailedIndexes is specified/)
  const success = (fields: object) => ({ ...indexed, successPolicy: { rules: [fields] } })
  t.same(problemsOf(success({ succeededIndexes: '0,2', succeededCount: 1 })), [])
  refused(success({}), /at least one of/)
  refused(success({ succeededIndexes: '1-3' }), /error parsing succeededIndexes/)
  refused(success({ succeededIndexes: '0,2', succeededCount: 3 }), /less than or equal to 2/)
  refused(
    { successPolicy: { rules: [{ succeededCount: 1 }] } },
    /^spec.successPolicy .*indexed completion mode/,
  )
  t.end()
})
