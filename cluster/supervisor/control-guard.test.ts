import t from 'tap'
import { createNodePlatform } from '../../lib/platform/node/platform.ts'
import { controlRefusalOf } from './control-guard.ts'

const { crypto } = createNodePlatform({ component: 'test', logLevel: 'silent' })

function statusOf(line: string, changed: Record<string, string> = {}): number {
  const [method = '', url = ''] = line.split(' ')
  const headers = { host: '127.0.0.1:4000', authorization: 'Bearer right', ...changed }
  return controlRefusalOf({ method, url, headers }, { token: 'right', crypto })?.status ?? 200
}

void t.test("everything but the page's files needs the token", async (t) => {
  for (const line of ['GET /events', 'GET /status', 'POST /command', 'POST /', 'GET /page.js/../events']) {
    t.equal(statusOf(line), 200, line)
    t.equal(statusOf(line, { authorization: 'Bearer wrong' }), 401, line)
  }
  t.equal(statusOf('GET /', { authorization: '' }), 200)
})

void t.test('a foreign Host or Origin is refused even with the token', async (t) => {
  for (const host of ['', 'other.test:4000', 'localhost.other.test'])
    t.equal(statusOf('GET /', { host }), 403, host)
  for (const origin of ['null', 'http://127.0.0.1:4001'])
    t.equal(statusOf('POST /command', { origin }), 403, origin)
  t.equal(
    statusOf('POST /command', { host: 'localhost:9000', origin: 'http://localhost:9000' }),
    200,
    'a forwarded port',
  )
})
