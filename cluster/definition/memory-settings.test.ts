import { readFileSync } from 'node:fs'
import t from 'tap'
import { mallocEnvironment, v8Flags } from './memory-settings.ts'

t.test('the launcher has the settings of the table', async (t) => {
  const variables = Object.entries(mallocEnvironment('alone')).map((pair) => pair.join('='))
  const [, launcher] = readFileSync('bin/skedia.js', 'utf8').split('\n')
  t.equal(launcher, ["':' //; exec env", ...variables, 'node', ...v8Flags('alone'), '"$0" "$@"'].join(' '))
})
