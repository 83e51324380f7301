import t from 'tap'
import { defaultFeatures } from '../features.ts'
import type { Job } from '../types.ts'
import { jobs } from './job.ts'

const template = { spec: { restartPolicy: 'Never', containers: [{ name: 'c', image: 'i:1' }] } }

t.test('a Job that has not started allows changes to scheduling directives only', (t) => {
  const suspended = { ...template, metadata: { labels: { a: 'b' } } }
  const job = (change: object, labels: object = { a: 'b' }, startTime?: string): Job => ({
    apiVersion: 'batch/v1',
    kind: 'Job',
    metadata: { name: 'j' },
    spec: {
      suspend: true,
      template: { ...suspended, metadata: { labels: { ...labels } }, spec: { ...template.spec, ...change } },
    },
    status: startTime === undefined ? {} : { startTime },
  })
  const problems = (next: Job, previous: Job) =>
    jobs.validateUpdate(next, previous, defaultFeatures).map(({ field }) => field)
  const elsewhere = { nodeSelector: { disk: 'fast' }, tolerations: [{ operator: 'Exists' }] }
  t.same(problems(job(elsewhere, { c: 'd' }), job({})), [])
  t.same(problems(job({ containers: [{ name: 'c', image: 'other' }] }), job({})), ['spec.template'])
  t.same(problems(job(elsewhere), job({}, undefined, '2026-01-01T00:00:00Z')), ['spec.template'])
  t.end()
})

t.test(
  "a Job that takes its labels from its template gets the template's generated labels too",
  async (t) => {
    const labelsOf = (labels?: Record<string, string>) => {
      const spec = { template: { ...template, metadata: { labels: { a: 'b' } } } }
      const job: Job = {
        apiVersion: 'batch/v1',
        kind: 'Job',
        metadata: { name: 'j', uid: 'u', labels },
        spec,
      }
      return jobs.prepareForCreate(jobs.setDefaults(job), defaultFeatures).metadata.labels
    }
    t.has(labelsOf(), { a: 'b', 'job-name': 'j', 'batch.kubernetes.io/controller-uid': 'u' })
    t.same(labelsOf({ a: 'b' }), { a: 'b' })
  },
)
