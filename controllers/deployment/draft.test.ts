import t from 'tap'
import { isSameTemplate } from './draft.ts'

void t.test('a template with an unrounded amount matches the ReplicaSet that is made from it', async (t) => {
  const template = (cpu: string) => ({
    spec: { containers: [{ name: 'c', resources: { limits: { cpu } } }] },
  })
  t.ok(isSameTemplate(template('62500u'), template('63m')))
  t.notOk(isSameTemplate(template('62m'), template('63m')))
})

void t.test('so does a template that an earlier release stored without a required field', async (t) => {
  const template = (sleep: object) => ({
    spec: { containers: [{ name: 'c', lifecycle: { preStop: { sleep: sleep as { seconds: number } } } }] },
  })
  t.ok(isSameTemplate(template({}), template({ seconds: 0 })))
  t.notOk(isSameTemplate(template({}), template({ seconds: 1 })))
})
