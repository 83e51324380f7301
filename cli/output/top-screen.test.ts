import t from 'tap'
import { testFrameAt, hello, objectsWith } from '../../cluster/dashboard/testing/fixtures.ts'
import { renderTop } from './top-screen.ts'

void t.test('a failover fits a small terminal, and control characters are removed', async (t) => {
  const lines = renderTop(
    {
      hello,
      frames: Array.from({ length: 110 }, (_, tick) => testFrameAt(tick)),
      story: Array.from({ length: 30 }, () => ({ type: 'story', atMs: 0, tone: 'bad', text: '\u001b[2J' })),
      objects: new Map(objectsWith(10).map((row) => [row.uid, row])),
    },
    { columns: 79, rows: 24 },
  )
  t.same([lines.length, Math.max(...lines.map((line) => line.length))], [24, 79])
  const text = lines.join('\n')
  t.match(text, 'last failover 500 ms · 20 writes delayed · 0 lost  ✗ m1 killed')
  t.match(text, /^m1 +█+×{10}\nm2 +─+█{8}$/m)
  t.match(text, '✗ Pod web-7: container web exited')
  t.notMatch(text, '\u001b')
})
