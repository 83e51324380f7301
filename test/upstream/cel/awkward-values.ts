/** Arguments on which implementations of CEL tend to differ. */
import { pick, type Random } from '../../../lib/platform/random.ts'

/** Splits on spaces. `∅` is the empty string, and `␣` a space. */
function words(text: string): readonly string[] {
  return text.split(' ').map((word) => word.replace('∅', '').replaceAll('␣', ' '))
}

/** A grammar is a sequence of choices. The first choice of each is ordinary, and is taken most often. */
const grammars = {
  text: [
    'a ∅ abc A/b é 😀 \uffee ␣ , a,b,,c \n \t \u00a0 \u0085 \ufeff " \\ \u0007 \u007f aaa İß 10',
    '∅ a b / ␣ 😀 -x. ,',
    `∅ a ${'xy'.repeat(12)} ${'é'.repeat(11)} ${'😀'.repeat(6)}`,
  ],
  url: [
    'https:// HTTP:// / // ∅ a+b.c: file:/// mailto: 1a:// :// http:/ * ␣',
    '∅ user@ u:p%20w@ a@b@ é@ u%zz@',
    'example.com Example.COM ∅ [::1] [fe80::1%25en0] [::1 [x] [1.2.3.4] bücher.de 0x7f.1 a␣b a%41 a%c3%a9 a_b a<b a|b a[b] a:b',
    '∅ :80 :443 : :080 :x :99999',
    "∅ / /a/../b /./ /my␣file /a%2Fb /a%20b /%zz /% /é /%c3%a9 //x /a;b=c,d /[x] /a|b%2f /(a)!*' /a\\b /\t /%ff␣",
    '∅ ? ?a=1 ?a=1&a=2&b ?a=b+c%20d ?a=1;b=2&c=3 ?=x&& ?a=%zz&b=é ?a=b=c ?␣',
    '∅ # #top #a%20b #%zz #a?b=1 #é',
  ],
  ip: [
    '10.0.0.1 0.0.0.0 127.0.0.1 255.255.255.255 169.254.1.1 224.0.0.1 224.0.1.1 010.0.0.1 1.2.3 256.0.0.1 :: ::1 fe80::1 febf::1 ff02::1 ff12::1 ff05::1 2001:db8::1 2001:DB8::1 2001:db8:0:0:1:0:0:1 2001:0db8::1 1:0:2:3:4:5:6:7 1::2:3:4:5:6:7 ::ffff:1.2.3.4 ::ffff:102:304 ::1.2.3.4 64:ff9b::1.2.3.4 1:2:3:4:5:6:7:8:: 00001:: ∅',
    '∅ ∅ ∅ %eth0 ␣',
  ],
  cidr: [
    '10.0.0.0 10.0.0.1 0.0.0.0 192.168.1.7 010.0.0.0 :: 2001:db8:: 2001:db8::1 ::ffff:1.2.3.4 fe80::1%eth0',
    '/8 /0 /24 /32 /33 /64 /128 /129 /08 /+8 / ∅',
  ],
  quantity: [
    '∅ - +',
    '1 0 1.5 2000 0.1 1.0 1. .5 . 007 1000000 0.0000000001 123456789012345678 9223372036854775807 9223372036854775808 ∅ 1.2.3',
    '∅ m k Ki Mi Gi Ti Pi Ei G E n u e3 E-2 e+18 e19 e-10 K ki ␣ e',
  ],
  semver: [
    '∅ v V',
    '1.2.3 0.0.0 1.10.0 1.2 1 01.02.03 1.2.3.4 1..3 00 18446744073709551615.0.0 18446744073709551616.0.0 ∅',
    '∅ -alpha -alpha.1 -alpha.beta -1 -01 -rc.10 -rc.2 - -a..b -18446744073709551616',
    '∅ +build +001 +',
  ],
  pattern: [
    'a ∅ ^ . [a-z] \\d \\w \\b \\s (?i)A (a|ab) \\pL [[:alpha:]] [^a] \\x{1F600} ( \\1 (?=a) (?P<n>a) \\Qa.\\E (?s). x',
    '∅ * + ? *? {2} {1001} $ |b',
  ],
  duration: [
    '∅ - +',
    '1h 0 1.5s 90m 1h30m15.5s 1ns 1500us 1µs .5h 1d 1 2562047h 2562048h 100000h0.000000001s 1ms ∅',
  ],
  timestamp: [
    '2024-02-29 1970-01-01 1969-12-31 0001-01-01 0099-03-01 9999-12-31 2023-02-29 2024-11-03 2024-1-1',
    'T12:30:45 T00:00:00 T23:59:59 T06:30:00 t12:30:45 T24:00:00 T23:59:60 ␣12:30:45 T1:02:03 ∅',
    '∅ .5 .000000001 .9999999999 ,5 .',
    'Z +02:00 -08:00 +05:45 -00:00 z +0200 +24:00 ∅',
  ],
  zone: [
    'UTC ∅ America/New_York Asia/Kathmandu Europe/Berlin +05:30 -08:00 -00:30 2:00 +25:61 Mars/Base utc a:b',
  ],
  number: [
    '∅ - + ␣',
    '1 0 42 007 1.5 .5 5. 1e3 1e400 0x10 0x1p-2 1_000 9223372036854775807 9223372036854775808 18446744073709551616 NaN Inf infinity true T TRUE tRUE f ∅',
  ],
  name: [
    `abc a-b A 1a a.b a_b a/b -a ∅ ${'a'.repeat(64)} 123e4567-e89b-12d3-a456-426614174000 123E4567E89B12D3A456426614174000 YQ== YQ a+/_ 2024-02-29 2023-02-29 2024-02-29T12:00:00Z 2024-02-29t12:00:00.5+02:00 2024-02-29T25:00:00Z https://a/b /a%zz`,
    '∅ ∅ - . ␣',
  ],
  format: ['dns1123Label uri uuid byte date datetime labelValue qualifiedName DNS1123Label ∅'],
} as const

export type Grammar = keyof typeof grammars

export function awkwardText(random: Random, grammar: Grammar): string {
  const choose = (choices: string): string => {
    const all = words(choices)
    const isOrdinary = grammars[grammar].length > 1 && random.float() < 0.45
    return pick(random, isOrdinary ? all.slice(0, 1) : all)
  }
  return grammars[grammar].map(choose).join('')
}

/** The literals of the other scalar types. */
export const awkwardLiterals: Readonly<Record<string, readonly string[]>> = {
  bool: ['true', 'false'],
  int: words(
    '0 0 1 1 1 2 2 3 5 -1 -2 10 64 1000000 9007199254740993 9223372036854775807 -9223372036854775808',
  ),
  uint: words('0u 1u 2u 7u 255u 9223372036854775808u 18446744073709551615u'),
  double: words(
    '0.0 -0.0 1.0 0.5 1.5 2.5 -2.5 0.1 0.125 1234.5678 999999.9999999 1000000.0 1e21 1e-5 1e100 1e308 5e-324 9007199254740992.0 9223372036854775808.0 1e19 (0.0/0.0) (1.0/0.0) (-1.0/0.0)',
  ),
  bytes: words(
    "b'' b'a' b'abc' b'\\xff' b'\\x00\\x01' b'é' b'\\xef\\xbb\\xbfa' b'abcdefghijklmnopqrstuvwxyz'",
  ),
}
