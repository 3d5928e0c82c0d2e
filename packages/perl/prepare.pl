# Runs Makefile.PL for the files that it writes, such as tables of constants. The Makefile is not needed.
use File::Spec;
BEGIN { $INC{'ExtUtils/MakeMaker.pm'} = __FILE__; $ExtUtils::MakeMaker::VERSION = 7.70 }
sub WriteMakefile { }

do './Makefile.PL';
die $@ if $@;
# Encode writes its files in these methods.
my $maker = bless { OBJ_EXT => '.o' }, 'File::Spec';
$_ and $_->($maker) for map MY->can($_), qw(post_initialize postamble);
