import t from 'tap'
import type { KubeObject } from '../kind.ts'
import { trusted } from '../meta/json.ts'
import { gapWarnings } from '../gaps.ts'
import { podIn, podWarnings } from './pod-warnings.ts'

function pod(spec: object, annotations: object = {}): KubeObject {
  const container = { name: 'c', image: 'x' }
  return trusted<KubeObject>({
    apiVersion: 'v1',
    kind: 'Pod',
    metadata: { name: 'p', annotations },
    spec: { containers: [container], ...spec },
  })
}

function warningsOf(object: KubeObject): readonly string[] {
  const found = podIn(object)
  return found ? podWarnings(found) : []
}

const cases: readonly (readonly [spec: object, warning: string])[] = [
  [
    { nodeSelector: { 'beta.kubernetes.io/os': 'linux' } },
    'spec.nodeSelector[beta.kubernetes.io/os]: deprecated since v1.14; use "kubernetes.io/os" instead',
  ],
  [
    { topologySpreadConstraints: [{ topologyKey: 'z', maxSkew: 1, whenUnsatisfiable: 'DoNotSchedule' }] },
    'spec.topologySpreadConstraints[0].labelSelector: a null labelSelector results in matching no pod',
  ],
  [
    { volumes: [{ name: 'v', gitRepo: { repository: 'r' } }] },
    'spec.volumes[0].gitRepo: deprecated in v1.11, and disabled by default in v1.33+',
  ],
  [{ imagePullSecrets: [{ name: 'a' }, { name: 'a' }] }, 'spec.imagePullSecrets[1].name: duplicate name "a"'],
  [
    { containers: [{ name: 'c', resources: { limits: { memory: '100m' } } }] },
    'spec.containers[0].resources.limits[memory]: fractional byte value "100m" is invalid, must be an integer',
  ],
  [
    {
      containers: [
        {
          name: 'c',
          env: [
            { name: 'A', value: '1' },
            { name: 'A', value: '2' },
          ],
        },
      ],
    },
    'spec.containers[0].env[1]: hides previous definition of "A", which may be dropped when using apply',
  ],
  [
    { terminationGracePeriodSeconds: -1 },
    'spec.terminationGracePeriodSeconds: must be >= 0; negative values are invalid and will be treated as 1',
  ],
]

for (const [spec, warning] of cases) {
  void t.test(`a pod gets the warning: ${warning}`, async (t) => {
    t.same(warningsOf(pod(spec)), [warning])
  })
}

void t.test(
  'an ordinary pod has no warnings, even if a variable extends its earlier definition',
  async (t) => {
    t.same(warningsOf(pod({})), [])
    const env = [
      { name: 'PATH', value: '/bin' },
      { name: 'PATH', value: '$(PATH):/more' },
    ]
    t.same(warningsOf(pod({ containers: [{ name: 'c', env }] })), [])
  },
)

void t.test('templates get the same warnings as pods, with the full field path', async (t) => {
  const { spec } = pod({
    terminationGracePeriodSeconds: -1,
    volumes: [{ name: 'v', nfs: { server: 's', path: '/' } }],
  })
  const job = trusted<KubeObject>({
    apiVersion: 'batch/v1',
    kind: 'CronJob',
    metadata: {},
    spec: { jobTemplate: { spec: { template: { spec } } } },
  })
  t.match(warningsOf(job), [/^spec\.jobTemplate\.spec\.template\.spec\.terminationGracePeriodSeconds/])
  t.match(gapWarnings(job), [/^spec\.jobTemplate\.spec\.template\.spec\.volumes.*: accepted, but /])
  t.same(gapWarnings(pod({})), [])
})
