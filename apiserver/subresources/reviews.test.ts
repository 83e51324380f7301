import t from 'tap'
import { ServerWorld } from '../server.fixture.ts'

const group = 'authorization.k8s.io'

void t.test('an access review takes the field selector into account', async (t) => {
  const world = await new ServerWorld(71n).start()
  const mayList = async (fieldSelector?: object) => {
    const resourceAttributes = { verb: 'list', version: 'v1', resource: 'pods', fieldSelector }
    const spec = { user: 'system:node:n1', groups: ['system:nodes'], resourceAttributes }
    const review = { apiVersion: `${group}/v1`, kind: 'SubjectAccessReview', spec }
    const response = await world.call('POST', `/apis/${group}/v1/subjectaccessreviews`, review)
    return response.status === 201 ? response.json['status']?.['allowed'] : response.status
  }
  const own = { key: 'spec.nodeName', operator: 'In', values: ['n1'] }
  t.equal(await mayList(), false)
  t.equal(await mayList({ requirements: [own] }), true)
  t.equal(await mayList({ rawSelector: 'spec.nodeName=n1' }), true)
  t.equal(await mayList({ requirements: [{ ...own, operator: 'NotIn' }] }), false)
  t.equal(await mayList({ requirements: [{ ...own, values: ['n1', 'n2'] }] }), false)
  t.equal(await mayList({ requirements: [own], rawSelector: 'spec.nodeName=n1' }), 422)
  await world.close()
})
