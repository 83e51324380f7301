import t from 'tap'
import { kindCatalog, commonKinds, servedKinds } from './catalog.ts'
import { type FeatureSettings, kubernetesVersions, resolveFeatures } from './features.ts'

void t.test('a gate has the default of its release', async (t) => {
  const defaults = kubernetesVersions.map((version) => resolveFeatures({ version }).gates)
  t.same(
    defaults.map((gates) => gates.PodLevelResources),
    [false, true, true, true],
  )
  t.same(
    defaults.map((gates) => gates.MutatingAdmissionPolicy),
    [false, false, false, true],
  )
})

void t.test(
  'only a component without a named release is lenient, and it keeps the features of 0.3.0',
  async (t) => {
    t.match(resolveFeatures(), { version: '1.36', minor: 36, isLenient: true })
    t.match(resolveFeatures({ version: '1.36' }), { isLenient: false })
    t.match(resolveFeatures({ version: '1.33', isLenient: true }).gates, {
      PodLevelResources: true,
      MutatingAdmissionPolicy: false,
    })
  },
)

void t.test('a gate cannot be given a value that the release or Skedia lacks', async (t) => {
  const refusals: readonly (readonly [FeatureSettings, RegExp])[] = [
    [{ gates: { Nonsense: true } }, /1.36 has no such gate/],
    [{ gates: { constructor: true } }, /no such gate/],
    [{ version: '1.33', gates: { EnvFiles: true } }, /1.33 has no such gate/],
    [{ gates: { SidecarContainers: false } }, /locked to true/],
    [{ gates: { GitRepoVolumeDriver: true } }, /locked to false/],
    [{ gates: { GangScheduling: true } }, /does not implement/],
    [{ gates: { NodeSwap: true } }, /does not implement/],
    [{ gates: { PodDeletionCost: false } }, /always on in Skedia/],
  ]
  for (const [settings, message] of refusals) t.throws(() => resolveFeatures(settings), message)
  const gates = {
    GangScheduling: false,
    SidecarContainers: true,
    GracefulNodeShutdown: false,
    WatchList: false,
  }
  t.equal(resolveFeatures({ gates }).gates.WatchList, false)
})

void t.test('a kind is served from the release that introduces it', async (t) => {
  const versionsOf = (settings: FeatureSettings, runtimeConfig = {}) =>
    servedKinds(resolveFeatures(settings), runtimeConfig)
      .filter(({ kind }) => kind === 'MutatingAdmissionPolicy')
      .map(({ version }) => version)
  const gates = { MutatingAdmissionPolicy: true }
  t.same(versionsOf({ version: '1.35' }), [])
  t.same(versionsOf({ version: '1.33', gates }), ['v1alpha1'])
  t.same(versionsOf({ version: '1.34', gates }, { 'api/alpha': false }), ['v1beta1'])
  t.same(versionsOf({}), ['v1'])
  t.same(versionsOf({}, { 'admissionregistration.k8s.io/v1alpha1': true }), ['v1', 'v1alpha1'])
  t.same(servedKinds(resolveFeatures({ version: '1.33' })), commonKinds)
  t.same(servedKinds(resolveFeatures()), kindCatalog)
})
