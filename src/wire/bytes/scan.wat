;; Scans the content of a JSON string, sixteen bytes at a time (scan.ts). The block in which the scan ends, and the
;; bytes after the last whole block, are scanned one by one.
;;
;; Memory layout: results at 0; the cost of each byte at 256, with 255 for bytes that are invalid in a string;
;; the cost of each escape by its letter at 512, with 0 for none; the input from 1024 on.
(module
  (memory (export "memory") 1)

  ;; Returns the offset of the first byte that cannot be scanned, or `end`. Stops at a backslash whose letter
  ;; is missing.
  (func (export "scan") (param $at i32) (param $end i32) (result i32)
    (i32.store (i32.const 0) (i32.const 0))
    (i32.store (i32.const 4) (i32.const 0))
    (call $scanBytes (call $scanBlocks (local.get $at) (local.get $end)) (local.get $end)))

  ;; Adds to the results: the cost at 0, and at 4 a number that is not zero if any byte was not ASCII.
  (func $record (param $cost i32) (param $beyond_ascii i32)
    (i32.store (i32.const 0) (i32.add (i32.load (i32.const 0)) (local.get $cost)))
    (i32.store (i32.const 4) (i32.or (i32.load (i32.const 4)) (local.get $beyond_ascii))))

  ;; Skips the blocks that are valid throughout. The offset that it returns is never inside an escape.
  (func $scanBlocks (param $at i32) (param $end i32) (result i32)
    (local $bytes v128)
    (local $high v128)
    (local $classes v128)
    (local $costs v128)
    ;; Masks with a bit for each byte of the block.
    (local $backslashes i32)
    (local $quotes i32)
    (local $letters i32)
    (local $escaped i32)
    (local $beyond_ascii i32)
    (local $is_cut i32)
    (local $cost i32)
    (block $done
      (loop $next
        (br_if $done (i32.gt_u (i32.add (local.get $at) (i32.const 16)) (local.get $end)))
        (local.set $bytes (v128.load (local.get $at)))
        (local.set $high (i8x16.shr_u (local.get $bytes) (i32.const 4)))
        ;; The class of a byte is the bits that the look-ups of both its nibbles share: 1 for control characters,
        ;; 2 for &, 4 for < and >, 8 for DEL, 16 for /, 32 for a quote, 64 for a backslash, 128 for non-ASCII bytes.
        (local.set $classes
          (v128.and
            (i8x16.swizzle
              (v128.const i8x16 129 129 161 129 129 129 131 129 129 129 129 129 197 129 133 153)
              (v128.and (local.get $bytes) (i8x16.splat (i32.const 15))))
            (i8x16.swizzle
              (v128.const i8x16 1 1 50 4 0 64 0 8 128 128 128 128 128 128 128 128)
              (local.get $high))))
        (if (i32.eqz (v128.any_true (local.get $classes)))
          (then
            (local.set $cost (i32.add (local.get $cost) (i32.const 16)))
            (local.set $at (i32.add (local.get $at) (i32.const 16)))
            (br $next)))

        ;; Shifting a class into the top bit of each byte yields its mask.
        (local.set $backslashes (i8x16.bitmask (i16x8.shl (local.get $classes) (i32.const 1))))
        (local.set $quotes (i8x16.bitmask (i16x8.shl (local.get $classes) (i32.const 2))))
        ;; The letters b, f, n, r and t, by their nibbles.
        (local.set $letters
          (i8x16.bitmask
            (i8x16.ne
              (v128.and
                (i8x16.swizzle
                  (v128.const i8x16 0 0 3 0 2 0 1 0 0 0 0 0 0 0 1 0)
                  (v128.and (local.get $bytes) (i8x16.splat (i32.const 15))))
                (i8x16.swizzle (v128.const i8x16 0 0 0 0 0 0 1 2 0 0 0 0 0 0 0 0) (local.get $high)))
              (v128.const i64x2 0 0))))
        ;; In a run of backslashes, every second byte is escaped, up to and including the byte after the run. The
        ;; subtraction carries the parity of each run's first position through that run.
        (local.set $escaped
          (i32.xor
            (i32.xor
              (i32.sub
                (i32.or (i32.shl (local.get $backslashes) (i32.const 1)) (i32.const 0xaaaaa))
                (local.get $backslashes))
              (i32.const 0xaaaaa))
            (local.get $backslashes)))
        (local.set $is_cut (i32.shr_u (local.get $escaped) (i32.const 16)))

        ;; A control character, a closing quote, or an escape of another kind.
        (br_if $done (i8x16.bitmask (i16x8.shl (local.get $classes) (i32.const 7))))
        (br_if $done (i32.and (local.get $quotes) (i32.xor (local.get $escaped) (i32.const -1))))
        (br_if $done
          (i32.and
            (local.get $escaped)
            (i32.xor
              (i32.or (i32.or (local.get $quotes) (local.get $backslashes)) (local.get $letters))
              (i32.const 0xffff))))

        ;; As in `literalCost`: a cost by the high nibble, plus 5 for the classes 2 to 8, and 1 for a slash.
        (local.set $costs
          (i32x4.add
            (local.get $costs)
            (i32x4.extadd_pairwise_i16x8_u
              (i16x8.extadd_pairwise_i8x16_u
                (i8x16.add
                  (i8x16.swizzle (v128.const i8x16 0 0 1 1 1 1 1 1 0 0 0 0 6 6 6 12) (local.get $high))
                  (i8x16.swizzle
                    (v128.const i8x16 0 5 5 0 5 0 0 0 1 0 0 0 0 0 0 0)
                    (v128.and
                      (i8x16.shr_u (local.get $classes) (i32.const 1))
                      (i8x16.splat (i32.const 15)))))))))
        ;; An escaped control character costs 4 more than its two bytes.
        (local.set $cost
          (i32.add
            (local.get $cost)
            (i32.shl (i32.popcnt (i32.and (local.get $escaped) (local.get $letters))) (i32.const 2))))
        (local.set $beyond_ascii (i32.or (local.get $beyond_ascii) (i8x16.bitmask (local.get $bytes))))
        ;; If the last byte begins an escape, the next block starts with it.
        (local.set $cost (i32.sub (local.get $cost) (local.get $is_cut)))
        (local.set $at (i32.sub (i32.add (local.get $at) (i32.const 16)) (local.get $is_cut)))
        (br $next)))
    (call $record
      (i32.add
        (local.get $cost)
        (i32.add
          (i32.add (i32x4.extract_lane 0 (local.get $costs)) (i32x4.extract_lane 1 (local.get $costs)))
          (i32.add (i32x4.extract_lane 2 (local.get $costs)) (i32x4.extract_lane 3 (local.get $costs)))))
      (local.get $beyond_ascii))
    (local.get $at))

  (func $scanBytes (param $at i32) (param $end i32) (result i32)
    (local $byte i32)
    (local $cost i32)
    (block $done
      (loop $next
        (br_if $done (i32.ge_u (local.get $at) (local.get $end)))
        (local.set $byte (i32.load8_u (local.get $at)))
        (if (i32.eq (local.get $byte) (i32.const 0x5c))
          (then
            (br_if $done (i32.ge_u (i32.add (local.get $at) (i32.const 1)) (local.get $end)))
            (local.set $cost (i32.load8_u offset=512 (i32.load8_u offset=1 (local.get $at))))
            (br_if $done (i32.eqz (local.get $cost)))
            (call $record (local.get $cost) (i32.const 0))
            (local.set $at (i32.add (local.get $at) (i32.const 2)))
            (br $next)))
        (local.set $cost (i32.load8_u offset=256 (local.get $byte)))
        (br_if $done (i32.eq (local.get $cost) (i32.const 255)))
        (call $record (local.get $cost) (i32.shr_u (local.get $byte) (i32.const 7)))
        (local.set $at (i32.add (local.get $at) (i32.const 1)))
        (br $next)))
    (local.get $at)))
