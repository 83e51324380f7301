import t from 'tap'
import { pullDecision, pullPolicyOf } from './image-puller.ts'
import { containerOf } from './testing/pod-fixtures.ts'

t.test('the policy decides between using, pulling and refusing', async (t) => {
  t.equal(pullDecision('IfNotPresent', 'docker.io', true), 'use')
  t.equal(pullDecision('IfNotPresent', 'docker.io', false), 'pull')
  t.equal(pullDecision('Always', 'docker.io', true), 'pull')
  t.equal(pullDecision('Never', 'docker.io', true), 'use')
  t.equal(pullDecision('Never', 'docker.io', false), 'refuse')
})

t.test('a loaded skedia.local image is never pulled', async (t) => {
  t.equal(pullDecision('Always', 'skedia.local', true), 'use')
})

t.test('the default policy is Always for :latest and IfNotPresent otherwise', async (t) => {
  t.equal(pullPolicyOf(containerOf('c', { image: 'nginx' })), 'Always')
  t.equal(pullPolicyOf(containerOf('c', { image: 'nginx:1' })), 'IfNotPresent')
  t.equal(pullPolicyOf(containerOf('c', { image: 'nginx', imagePullPolicy: 'Never' })), 'Never')
})
