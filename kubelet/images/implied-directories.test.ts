import t from 'tap'
import { impliedBy } from './implied-directories.ts'

t.test('parent directories without an entry of their own are implied', async (t) => {
  t.same(impliedBy(['tmp/added', 'home/', './home/app/app.jar', '/etc/a/b/c', '']), [
    'etc',
    'etc/a',
    'etc/a/b',
    'home/app',
    'tmp',
  ])
  t.same(impliedBy(['a/', 'a/b/', 'a/b/c']), [])
})
