import t from 'tap'
import { resolveTargets } from './targets.ts'

const replicas = [
  { name: 'm1', state: 'down' },
  { name: 'm2', state: 'leader', isLeading: true },
  { name: 'm3', state: 'follower' },
  { name: 'm4', state: 'follower' },
  { name: 'a1', state: 'ready', isCut: true },
  { name: 'a2', state: 'ready' },
  { name: 's1', state: 'paused' },
]

t.test('a role means a replica without a fault, or the one whose fault is to end', async (t) => {
  for (const [request, expected] of Object.entries({
    'kill leader apiserver': 'm2 a2',
    'kill follower follower': 'm3 m4',
    'kill follower m3': 'm4 m3',
    'kill follower other-follower': 'm3 m4',
    'kill leader m2': 'm2',
    'kill pod/web pod/shop/web': 'pod/default/web pod/shop/web',
    'start leader': 'm1',
    'heal apiserver': 'a1',
    'resume scheduler': 's1',
  })) {
    const [verb = '', ...targets] = request.split(' ')
    t.equal(resolveTargets(replicas, verb, targets).join(' '), expected, request)
  }
  t.throws(() => resolveTargets(replicas, 'kill', ['scheduler']), /there is no leader: s1 paused/)
})
