import { readFileSync } from 'node:fs'
import t from 'tap'
import { trusted } from '../../lib/api/meta/json.ts'
import { extensionPoints } from '../framework/extension-points.ts'
import { pluginCatalog } from '../plugins/catalog.ts'
import { schedulerConfigurationOf } from '../testing/configured-cluster.ts'
import { fakeHandle } from '../testing/fake-handle.ts'
import { parseConfiguration } from './configuration-file.ts'
import { defaultSchedulerSettings } from './plugin-selection.ts'

void t.test('the output of kube-scheduler --write-config-to means the same as no file', async (t) => {
  const text = readFileSync('scheduler/configuration/testdata/kube-scheduler-1.33.yaml', 'utf8')
  const { settings, rateLimit, ignoredFields } = parseConfiguration(text, { readText: () => '' })
  t.strictSame(settings.profiles, defaultSchedulerSettings().profiles)
  t.strictSame(schedulerConfigurationOf('').settings, settings)
  t.same(rateLimit, { perSecond: 50, burst: 100 })
  t.same(ignoredFields, [
    'parallelism',
    'enableProfiling',
    'enableContentionProfiling',
    'clientConnection.contentType',
  ])
})

void t.test("the catalog lists each plugin's name and extension points", async (t) => {
  const handle = fakeHandle()
  for (const { name, points, create } of pluginCatalog) {
    const plugin = create({ ...handle, listers: { ...handle.listers, devices: trusted({}) } })
    t.same(
      [name, points],
      [plugin.name, extensionPoints.filter((point) => plugin[point === 'queueSort' ? 'less' : point])],
    )
  }
})

void t.test('an extension point overrides multiPoint, which overrides the defaults', async (t) => {
  const [profile] = schedulerConfigurationOf(`
profiles:
- plugins:
    multiPoint: {enabled: [{name: NodeAffinity, weight: 7}], disabled: [{name: InterPodAffinity}, {name: EBSLimits}]}
    score: {enabled: [{name: ImageLocality, weight: 9}], disabled: [{name: PodTopologySpread}]}
    filter: {enabled: [{name: NodePorts}], disabled: [{name: '*'}]}`).settings.profiles
  t.same(profile?.plugins.get('filter'), [{ name: 'NodePorts', weight: 1 }])
  t.same(
    profile?.plugins.get('score')?.map(({ name, weight }) => `${name} ${weight}`),
    [
      'ImageLocality 9',
      'TaintToleration 3',
      'NodeAffinity 7',
      'NodeResourcesFit 1',
      'DynamicResources 2',
      'NodeResourcesBalancedAllocation 1',
    ],
  )
})

void t.test("an extender's certificates come from files or from base64", async (t) => {
  const tlsOf = (fields: string) =>
    schedulerConfigurationOf(`extenders: [{urlPrefix: "https://x", ${fields}}]`).settings.extenders[0]?.tls
  t.same(tlsOf(`enableHTTPS: true, tlsConfig: {caData: "${btoa('ca')}", certFile: /c, keyFile: /k}`), {
    certificateAuthority: 'ca',
    certificate: '/c',
    privateKey: '/k',
    isUnverified: false,
  })
  t.same(tlsOf('weight: 1'), { isUnverified: false })
})

void t.test('an invalid value is rejected with its field path', async (t) => {
  const args = (name: string, fields: string) =>
    `profiles: [{pluginConfig: [{name: ${name}, args: {${fields}}}]}]`
  const mistakes: readonly (readonly [string, RegExp])[] = [
    ['profile: []', /^profile: unknown field/],
    ['profiles: []\nprofiles: []', /line 4: key "profiles" already set/],
    ['percentageOfNodesToScore: 101', /^percentageOfNodesToScore: found 101/],
    ['podInitialBackoffSeconds: 11', /^podMaxBackoffSeconds: must not be below/],
    ['leaderElection: {retryPeriod: soon}', /^leaderElection.retryPeriod: found "soon"/],
    ['profiles: [{schedulerName: a}, {schedulerName: a}]', /"a" is listed twice/],
    ['profiles: [{schedulerName: a}, {}]', /^profiles\[1\].schedulerName: is required/],
    [
      'profiles: [{plugins: {score: {enabled: [{name: NodePorts}]}}}]',
      /score.enabled\[0\].name: "NodePorts" is not a plugin/,
    ],
    ['profiles: [{plugins: {bind: {disabled: [{name: "*"}]}}}]', /bind: needs a plugin/],
    [args('Coscheduling', ''), /pluginConfig\[0\].name: found "Coscheduling"/],
    [args('NodeResourcesFit', 'scoringStrategy: {type: RequestedToCapacityRatio}'), /shape: needs/],
    [args('NodeAffinity', 'addedAffinity: {required: {}}'), /addedAffinity.required: unknown field/],
    [args('PodTopologySpread', 'defaultConstraints: [{maxSkew: 0}]'), /defaultConstraints\[0\].maxSkew/],
    ['extenders: [{urlPrefix: "x:80"}]', /^extenders\[0\].urlPrefix/],
    ['extenders: [{urlPrefix: "http://x", prioritizeVerb: p}]', /^extenders\[0\].weight/],
    ['extenders: [&x {urlPrefix: "http://x", bindVerb: b}, *x]', /only one may have a bindVerb/],
  ]
  for (const [body, message] of mistakes) t.throws(() => schedulerConfigurationOf(body), { message }, body)
})
