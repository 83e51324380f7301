/**
 * Takes each program, capability and resource away from a working host. Either a pod answers, or `up` gives
 * advice that works, and a purge leaves nothing. What a pod can do without is taken away in one cluster.
 */
import t from 'tap'
import { type HostProgram, hostPrograms } from '../../../lib/platform/host/programs.ts'
import { skipFile } from '../../../lib/platform/testing/skip.ts'
import { hasKubectl } from '../user.ts'
import {
  type HostCase,
  onAlteredHost,
  podAnswers,
  podAnswersAfter,
  terminalsWork,
  upFallsBack,
  upRefuses,
} from './altered-host.ts'

if (process.getuid?.() !== 0) skipFile(t, 'needs root')
if (!hasKubectl()) skipFile(t, 'needs kubectl')

const named = (...needs: readonly HostProgram['need'][]): readonly string[] =>
  hostPrograms.filter(({ need }) => needs.includes(need)).map(({ name }) => name)
const optional = named('feature').filter((name) => name !== 'busybox')
const capabilities =
  'chown dac_override fowner kill setgid setuid setpcap net_bind_service net_admin sys_chroot sys_admin mknod'.split(
    ' ',
  )
const withoutIpv6 = 'sysctl net.ipv6.conf.all.disable_ipv6=1'

const cases: readonly HostCase[] = [
  podAnswers('with only the required capabilities', `drop -all,+${capabilities.join(',+')}`),
  podAnswers(
    'without the optional programs',
    `alter missing ${optional.join(' ')}`,
    optional.map((name) => `${name} is missing[^\n]*apt-get`).join('.*'),
  ),
  podAnswers('when the optional programs fail', `alter broken ${optional.join(' ')}`),
  podAnswers('with a read-only temporary directory', 'readOnly /tmp'),
  podAnswers('without IPv6', withoutIpv6),
  podAnswers('with 128 descriptors', 'ulimit -n 128'),
  podAnswersAfter(
    'with 64 descriptors, up refuses',
    '(ulimit -n 64; up || :; purge); up',
    'open files.*prlimit.*left: \\[\\]',
  ),
  podAnswersAfter(
    'without inotify watches, a rootless kubelet starts pods',
    `becomeUser; up
    $launcher sh "$cluster/run/enter" sh -c 'echo 0 >/proc/sys/user/max_inotify_watches'
    skedia kill n1 --no-measure; skedia start n1; grep -m 1 inotify "$cluster/logs/n1.log"`,
    'rootless runc.*fs.inotify.max_user_watches',
  ),
  podAnswersAfter(
    'without IPv6, the advice for a dual-stack cluster works',
    `${withoutIpv6}; up --ip-family dual || follow; up`,
    'IPv6 is disabled',
  ),
  podAnswersAfter(
    'with a read-only home, the advice works',
    'readOnly "$HOME"; cluster=$DIR/elsewhere; up || follow',
    'E_DIR_UNWRITABLE.*need --dir',
  ),
  podAnswersAfter(
    'without busybox, the advice gives the sample image',
    `alter missing busybox; up; $(grep -o 'apt-get .*' <<<"$output"); skedia down; up`,
    'a static busybox is missing',
  ),
  terminalsWork(
    'with crun in place of runc',
    'withoutHybridCgroups; ln -s "$(type -P crun)" "$DIR/bin/runc"',
  ),
  upFallsBack('becomeUser; alter missing runc', 'runc missing'),
  ...capabilities.map((name) => upRefuses(`drop -${name}`, `CAP_${name.toUpperCase()}`)),
  ...['missing', 'broken'].flatMap((state) =>
    named('kubelet', 'cluster', 'core', 'rootless').map((name) => {
      const user = [...named('rootless'), 'id'].includes(name) ? 'becomeUser; ' : ''
      return upRefuses(`${user}alter ${state} ${name}`, `— [^\n]*\\b${name === 'cni' ? 'CNI' : name}\\b`)
    }),
  ),
]

for (const [name, script, expected] of cases)
  void t.test(name, async (t) => t.match(onAlteredHost(script), expected))
