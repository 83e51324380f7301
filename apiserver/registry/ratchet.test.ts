import t from 'tap'
import { invalidValue, required } from '../../lib/api/meta/field-error.ts'
import { addedProblems } from './ratchet.ts'

void t.test('an update is rejected only for errors that it introduces', (t) => {
  const port = (index: number, value: number) => invalidValue(`spec.ports[${index}].port`, value, 'too high')
  const added = (next: Parameters<typeof addedProblems>[0], previous: typeof next) =>
    addedProblems(next, () => previous)
  t.same(added([port(0, 70_000)], [port(0, 70_000)]), [])
  t.same(added([port(1, 70_000)], [port(0, 70_000)]), [], 'an invalid item can move within its list')
  t.same(
    added([port(0, 80_000)], [port(0, 70_000)]),
    [port(0, 80_000)],
    'a different invalid value is a new error',
  )
  t.same(
    added([port(0, 70_000), port(1, 70_000)], [port(0, 70_000)]),
    [port(1, 70_000)],
    'a duplicate is a new error',
  )
  t.same(added([required('spec.x')], []), [required('spec.x')])
  t.end()
})

void t.test('the old object is not validated if the new one is valid', (t) => {
  t.same(
    addedProblems([], () => {
      throw new Error('called')
    }),
    [],
  )
  t.end()
})
