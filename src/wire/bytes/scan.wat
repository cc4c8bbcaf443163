;; Scans the content of a JSON string, sixteen bytes at a time while they are plain, that is, characters that
;; every encoder writes as one byte. Long values consist mostly of these (scan.ts).
;;
;; Memory layout: results at 0; the cost of each byte at 256, with 255 for bytes that are invalid in a string;
;; the cost of each escape by its letter at 512, with 0 for none; the input from 1024 on, followed by fifteen
;; spare bytes.
(module
  (memory (export "memory") 1)

  ;; Returns the offset of the first byte that cannot be scanned, or `end`. Stops at a backslash whose letter
  ;; is missing.
  (func (export "scan") (param $at i32) (param $end i32) (result i32)
    (local $bytes v128)
    (local $byte i32)
    (local $plain i32)
    (local $cost i32)
    (local $seen i32)
    (block $done
      (loop $next
        (br_if $done (i32.ge_u (local.get $at) (local.get $end)))
        (local.set $bytes (v128.load (local.get $at)))
        ;; Look up both nibbles of each byte. The byte is not plain if the results share a bit: 1 for control
        ;; and non-ASCII bytes, 2 for " and & and /, 4 for < and >, 8 for a backslash, 16 for DEL.
        (local.set $plain
          (i32.ctz
            (i32.or
              (i32.const 0x10000)
              (i8x16.bitmask
                (i8x16.ne
                  (v128.and
                    (i8x16.swizzle
                      (v128.const i8x16 1 1 3 1 1 1 3 1 1 1 1 1 13 1 5 19)
                      (v128.and (local.get $bytes) (i8x16.splat (i32.const 15))))
                    (i8x16.swizzle
                      (v128.const i8x16 1 1 2 4 0 8 0 16 1 1 1 1 1 1 1 1)
                      (i8x16.shr_u (local.get $bytes) (i32.const 4))))
                  (v128.const i64x2 0 0))))))
        (local.set $at (i32.add (local.get $at) (local.get $plain)))
        (local.set $cost (i32.add (local.get $cost) (local.get $plain)))
        (br_if $next (i32.eq (local.get $plain) (i32.const 16)))
        (br_if $done (i32.ge_u (local.get $at) (local.get $end)))
        (local.set $byte (i32.load8_u (local.get $at)))
        (if (i32.eq (local.get $byte) (i32.const 0x5c))
          (then
            (br_if $done (i32.ge_u (i32.add (local.get $at) (i32.const 1)) (local.get $end)))
            (local.set $byte (i32.load8_u offset=512 (i32.load8_u offset=1 (local.get $at))))
            (br_if $done (i32.eqz (local.get $byte)))
            (local.set $cost (i32.add (local.get $cost) (local.get $byte)))
            (local.set $at (i32.add (local.get $at) (i32.const 2)))
            (br $next)))
        (local.set $plain (i32.load8_u offset=256 (local.get $byte)))
        (br_if $done (i32.eq (local.get $plain) (i32.const 255)))
        (local.set $seen (i32.or (local.get $seen) (local.get $byte)))
        (local.set $cost (i32.add (local.get $cost) (local.get $plain)))
        (local.set $at (i32.add (local.get $at) (i32.const 1)))
        (br $next)))
    ;; Discount the bytes that were read beyond `end`.
    (if (i32.gt_u (local.get $at) (local.get $end))
      (then
        (local.set $cost (i32.sub (local.get $cost) (i32.sub (local.get $at) (local.get $end))))
        (local.set $at (local.get $end))))
    (i32.store (i32.const 0) (local.get $cost))
    (i32.store (i32.const 4) (i32.shr_u (local.get $seen) (i32.const 7)))
    (local.get $at)))
