/** Checks that every test cited in store/README.md exists. */
import { readFileSync } from 'node:fs'
import t from 'tap'
import { fileURLToPath } from 'node:url'

const root = fileURLToPath(new URL('../../', import.meta.url))
/** Bugs that the page must list. One number may represent a group of related issues. */
const wanted = [
  ...['13766', '14370', '14571', '14685', '15220', '15271', '15247', '17247', '17529', '17780', '18055'],
  ...[
    '18089',
    '18667',
    '20221',
    '20271',
    '20418',
    '21378',
    '7331',
    '21636',
    '20426',
    '10219',
    '8411',
    '10166',
  ],
  ...['12136', 'raft#372', 'camunda 60086', 'raft#80', 'formance 1468', 'erratum', 'Cloudflare 2020', 'TiKV'],
  ...['12291', '9395', '17132', 'renew after revoke', 'async-raft'],
]

void t.test('every required bug is listed with an existing test', async (t) => {
  const list = readFileSync(`${root}store/README.md`, 'utf8').split('## Bugs of other systems')[1] ?? ''
  for (const bug of wanted) t.ok(list.includes(bug), `${bug} is in the list`)
  const known = [...list.matchAll(/^\| `(.*)` \| (.*) \|$/gm)]
  t.ok(known.length > 10, 'the list is parsed')
  for (const [, file, bugs = ''] of known)
    for (const bug of bugs.split(', '))
      t.match(readFileSync(`${root}${file}`, 'utf8'), bug, `${file}: ${bug}`)
})
