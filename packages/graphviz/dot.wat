;; The command line of `dot`, for a module that exports only a function from text to text.
(module
  (import "self" "memory" (memory 1))
  (import "self" "malloc" (func $malloc (param i32) (result i32)))
  (import "self" "graphviz_render" (func $render (param i32 i32 i32 i32) (result i32)))
  (import "self" "graphviz_last_error" (func $last_error (result i32)))
  (import "self" "graphviz_version" (func $version (result i32)))
  (import "wasi_snapshot_preview1" "args_sizes_get" (func $args_sizes_get (param i32 i32) (result i32)))
  (import "wasi_snapshot_preview1" "args_get" (func $args_get (param i32 i32) (result i32)))
  (import "wasi_snapshot_preview1" "fd_prestat_get" (func $prestat_get (param i32 i32) (result i32)))
  (import "wasi_snapshot_preview1" "fd_prestat_dir_name" (func $dir_name (param i32 i32 i32) (result i32)))
  (import "wasi_snapshot_preview1" "fd_read" (func $read (param i32 i32 i32 i32) (result i32)))
  (import "wasi_snapshot_preview1" "fd_write" (func $write (param i32 i32 i32 i32) (result i32)))
  (import "wasi_snapshot_preview1" "proc_exit" (func $exit (param i32)))
  (import "wasi_snapshot_preview1" "path_open"
    (func $path_open (param i32 i32 i32 i32 i32 i64 i64 i32 i32) (result i32)))

  (data $texts
    "dot\00" "dot: \00" "\n\00" "cannot open \00" "cannot read \00" "cannot write \00" "the output\00" "stdin\00"
    "dot - graphviz version \00" "usage: dot [-V] [-TFORMAT] [-KENGINE] [-o FILE] [FILE]...; found \00")

  ;; Returns a string of `$texts`, counting from 0.
  (func $text (param $number i32) (result i32) (local $at i32)
    (memory.init $texts (local.tee $at (call $malloc (i32.const 159))) (i32.const 0) (i32.const 159))
    (loop $next
      (if (local.get $number)
        (then
          (local.set $at (i32.add (local.get $at) (i32.add (call $strlen (local.get $at)) (i32.const 1))))
          (local.set $number (i32.sub (local.get $number) (i32.const 1)))
          (br $next))))
    (local.get $at))

  (func $strlen (param $text i32) (result i32) (local $length i32)
    (loop $next
      (if (i32.load8_u (i32.add (local.get $text) (local.get $length)))
        (then (local.set $length (i32.add (local.get $length) (i32.const 1))) (br $next))))
    (local.get $length))

  ;; Returns an error number.
  (func $write_all (param $fd i32) (param $from i32) (param $length i32) (result i32) (local $io i32) (local $error i32)
    (local.set $io (call $malloc (i32.const 12)))
    (loop $next
      (i32.store (local.get $io) (local.get $from))
      (i32.store offset=4 (local.get $io) (local.get $length))
      (local.tee $error (call $write (local.get $fd) (local.get $io) (i32.const 1) (local.get $io)))
      (if (then (return (local.get $error))))
      (local.set $from (i32.add (local.get $from) (i32.load (local.get $io))))
      (br_if $next (local.tee $length (i32.sub (local.get $length) (i32.load (local.get $io))))))
    (i32.const 0))

  (func $print (param $text i32)
    (drop (call $write_all (i32.const 2) (local.get $text) (call $strlen (local.get $text)))))

  (func $fail (param $message i32) (param $value i32)
    (call $print (call $text (i32.const 1)))
    (call $print (local.get $message))
    (if (local.get $value) (then (call $print (local.get $value))))
    (call $print (call $text (i32.const 2)))
    (call $exit (i32.const 1)))

  ;; Skips `/`, `./` and a final `.` at the beginning of a path.
  (func $trim (param $path i32) (result i32)
    (loop $next
      (if (i32.or
            (i32.eq (i32.load8_u (local.get $path)) (i32.const 0x2f))
            (i32.or
              (i32.eq (i32.load16_u (local.get $path)) (i32.const 0x2f2e))
              (i32.eq (i32.load16_u (local.get $path)) (i32.const 0x2e))))
        (then (local.set $path (i32.add (local.get $path) (i32.const 1))) (br $next))))
    (local.get $path))

  ;; Returns the rest of `$path` if it is below `$directory`, and 0 otherwise.
  (func $below (param $directory i32) (param $path i32) (result i32)
    (if (i32.eqz (i32.load8_u (local.get $directory))) (then (return (local.get $path))))
    (loop $next
      (if (i32.ne (i32.load8_u (local.get $directory)) (i32.load8_u (local.get $path))) (then (return (i32.const 0))))
      (local.set $path (i32.add (local.get $path) (i32.const 1)))
      (br_if $next (i32.load8_u (local.tee $directory (i32.add (local.get $directory) (i32.const 1))))))
    (if (i32.eqz (i32.load8_u (local.get $path))) (then (return (local.get $path))))
    (select (call $trim (local.get $path)) (i32.const 0)
      (i32.or
        (i32.eq (i32.load8_u (local.get $path)) (i32.const 0x2f))
        (i32.eq (i32.load8_u (i32.sub (local.get $path) (i32.const 1))) (i32.const 0x2f)))))

  ;; Like the C library, opens a file in the preopened directory with the longest matching name.
  (func $open (param $path i32) (param $flags i32) (param $rights i64) (result i32)
    (local $io i32) (local $fd i32) (local $name i32) (local $rest i32) (local $best i32) (local $best_fd i32)
    (local.set $io (call $malloc (i32.const 8)))
    (local.set $fd (i32.const 3))
    (local.set $best (local.get $path))
    (local.set $best_fd (i32.const -1))
    (loop $next
      (if (i32.eqz (call $prestat_get (local.get $fd) (local.get $io)))
        (then
          (local.set $name (call $malloc (i32.add (i32.load offset=4 (local.get $io)) (i32.const 2))))
          (drop (call $dir_name (local.get $fd) (local.get $name) (i32.load offset=4 (local.get $io))))
          (i32.store16 (i32.add (local.get $name) (i32.load offset=4 (local.get $io))) (i32.const 0))
          (local.set $rest (call $below (call $trim (local.get $name)) (call $trim (local.get $path))))
          (if (i32.ge_u (local.get $rest) (local.get $best))
            (then (local.set $best (local.get $rest)) (local.set $best_fd (local.get $fd))))
          (local.set $fd (i32.add (local.get $fd) (i32.const 1)))
          (br $next))))
    (if (i32.eqz (i32.load8_u (local.get $best)))
      (then (i32.store16 (local.tee $best (call $malloc (i32.const 2))) (i32.const 0x2e (;.;)))))
    (if (call $path_open (local.get $best_fd) (i32.const 1) (local.get $best) (call $strlen (local.get $best))
          (local.get $flags) (local.get $rights) (i64.const 0) (i32.const 0) (local.get $io))
      (then (call $fail (call $text (i32.const 3)) (local.get $path))))
    (i32.load (local.get $io)))

  (func $read_all (param $fd i32) (param $name i32) (result i32)
    (local $io i32) (local $text i32) (local $length i32) (local $size i32)
    (local.set $io (call $malloc (i32.const 8)))
    (loop $next
      (if (i32.eq (local.get $length) (local.get $size))
        (then
          (local.set $size (i32.add (i32.shl (local.get $size) (i32.const 1)) (i32.const 65536)))
          (i32.store (local.get $io) (call $malloc (local.get $size)))
          (if (i32.eqz (i32.load (local.get $io))) (then (call $fail (call $text (i32.const 4)) (local.get $name))))
          (memory.copy (i32.load (local.get $io)) (local.get $text) (local.get $length))
          (local.set $text (i32.load (local.get $io)))))
      (i32.store (local.get $io) (i32.add (local.get $text) (local.get $length)))
      (i32.store offset=4 (local.get $io) (i32.sub (local.get $size) (local.get $length)))
      (if (call $read (local.get $fd) (local.get $io) (i32.const 1) (local.get $io))
        (then (call $fail (call $text (i32.const 4)) (local.get $name))))
      (local.set $length (i32.add (local.get $length) (i32.load (local.get $io))))
      (br_if $next (i32.load (local.get $io))))
    (i32.store8 (i32.add (local.get $text) (local.get $length)) (i32.const 0))
    (local.get $text))

  (func (export "_start")
    (local $io i32) (local $argv i32) (local $arg i32) (local $value i32) (local $letter i32) (local $result i32)
    (local $format i32) (local $engine i32) (local $output i32) (local $fd i32) (local $files i32) (local $end i32)
    (local.set $io (call $malloc (i32.const 8)))
    (drop (call $args_sizes_get (local.get $io) (i32.add (local.get $io) (i32.const 4))))
    (local.set $end (i32.shl (i32.load (local.get $io)) (i32.const 2)))
    (local.set $argv (call $malloc (i32.add (local.get $end) (i32.const 8))))
    (drop (call $args_get (local.get $argv) (call $malloc (i32.load offset=4 (local.get $io)))))
    (i64.store (i32.add (local.get $argv) (local.get $end)) (i64.const 0))

    ;; The names of files move to the beginning of `argv`.
    (local.set $files (local.tee $end (local.get $argv)))
    (local.set $format (local.tee $engine (call $text (i32.const 0))))
    (block $done
      (loop $next
        (br_if $done (i32.eqz (local.tee $arg (i32.load (local.tee $argv (i32.add (local.get $argv) (i32.const 4)))))))
        (if (i32.ne (i32.load8_u (local.get $arg)) (i32.const 0x2d (;-;)))
          (then
            (i32.store (local.get $end) (local.get $arg))
            (local.set $end (i32.add (local.get $end) (i32.const 4)))
            (br $next)))
        (local.set $letter (i32.load8_u offset=1 (local.get $arg)))
        (if (i32.eq (local.get $letter) (i32.const 0x56 (;V;)))
          (then
            (call $print (call $text (i32.const 8)))
            (call $print (call $version))
            (call $print (call $text (i32.const 2)))
            (return)))
        (if (i32.eqz (i32.load8_u (local.tee $value (i32.add (local.get $arg) (i32.const 2)))))
          (then (local.set $value (i32.load (local.tee $argv (i32.add (local.get $argv) (i32.const 4)))))))
        (if (local.get $value)
          (then
            (if (i32.eq (local.get $letter) (i32.const 0x54 (;T;)))
              (then (local.set $format (local.get $value)) (br $next)))
            (if (i32.eq (local.get $letter) (i32.const 0x4b (;K;)))
              (then (local.set $engine (local.get $value)) (br $next)))
            (if (i32.eq (local.get $letter) (i32.const 0x6f (;o;)))
              (then (local.set $output (local.get $value)) (br $next)))))
        (call $fail (call $text (i32.const 9)) (local.get $arg))))

    (local.set $fd (i32.const 1))
    (loop $next
      (local.set $result
        (call $render
          (if (result i32) (i32.eq (local.get $files) (local.get $end))
            (then (call $read_all (i32.const 0) (call $text (i32.const 7))))
            (else
              (call $open (i32.load (local.get $files)) (i32.const 0) (i64.const 2 (;read;)))
              (call $read_all (i32.load (local.get $files)))))
          (local.get $format) (local.get $engine) (local.get $io)))
      (if (i32.eqz (local.get $result)) (then (call $fail (call $last_error) (i32.const 0))))
      (if (local.get $output)
        (then
          (local.set $fd (call $open (local.get $output) (i32.const 9 (;create, truncate;)) (i64.const 64 (;write;))))
          (local.set $output (i32.const 0))))
      (if (call $write_all (local.get $fd) (local.get $result) (i32.load (local.get $io)))
        (then (call $fail (call $text (i32.const 5)) (call $text (i32.const 6)))))
      (br_if $next (i32.lt_u (local.tee $files (i32.add (local.get $files) (i32.const 4))) (local.get $end))))))
