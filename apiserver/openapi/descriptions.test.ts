import t from 'tap'
import { Descriptions } from './descriptions.ts'
import { schemasOf } from './schemas.ts'

const table = {
  V1Pod: { '': 'A pod.', spec: 'What is wanted.' },
  CoreV1Event: { reason: "core's" },
  EventsV1Event: { reason: "events'" },
}

void t.test('types and fields are described', async (t) => {
  const descriptions = new Descriptions(() => table)
  const schemas = schemasOf(['io.k8s.api.core.v1.Pod'], { refPrefix: '#/', version: 3, descriptions })
  t.match(schemas['io.k8s.api.core.v1.Pod'], {
    description: 'A pod.',
    properties: { spec: { description: 'What is wanted.' } },
  })
})

void t.test('types with the same name are distinguished by group', async (t) => {
  const descriptions = new Descriptions(() => table)
  t.equal(descriptions.ofField('io.k8s.api.core.v1.Event', 'reason'), "core's")
  t.equal(descriptions.ofField('io.k8s.api.events.v1.Event', 'reason'), "events'")
})
