import t from 'tap'
import { resolveUser } from './image-user.ts'

const passwd = 'root:x:0:0:root:/root:/bin/sh\nweb:x:101:102::/:/bin/false\n'
const groups = 'root:x:0:\nstaff:x:50:web\nweb:x:102:\n'

function user(text: string, more: { group?: number; supplementalGroups?: readonly number[] } = {}) {
  return resolveUser({
    user: text,
    group: more.group,
    supplementalGroups: more.supplementalGroups ?? [],
    passwd,
    groups,
  })
}

t.test('the default user is root', async (t) => {
  t.same(user(''), { uid: 0, gid: 0, additionalGids: [0] })
})

t.test('user names and group memberships are looked up in the image', async (t) => {
  t.same(user('web'), { uid: 101, gid: 102, additionalGids: [50, 102] })
  t.same(user('101'), { uid: 101, gid: 102, additionalGids: [50, 102] })
})

t.test('numeric ids need no entry in /etc/passwd', async (t) => {
  t.same(user('7'), { uid: 7, gid: 0, additionalGids: [0] })
  t.same(user('7', { group: 9, supplementalGroups: [3] }), { uid: 7, gid: 9, additionalGids: [3, 9] })
})

t.test('an unknown name is an error with a remedy', async (t) => {
  t.throws(() => user('nobody'), /unable to find user nobody.*numeric runAsUser/)
})

t.test("a strict policy leaves out the image's groups", async (t) => {
  const request = {
    user: 'app',
    group: undefined,
    supplementalGroups: [9],
    passwd: 'app:x:5:5',
    groups: 'disk:x:6:app',
  }
  t.same(resolveUser(request).additionalGids, [5, 6, 9])
  t.same(resolveUser({ ...request, isStrict: true }).additionalGids, [5, 9])
})
