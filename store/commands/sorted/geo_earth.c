/* Calculates in long double (store/commands/real.h), and rounds at the end. */
#include "store/commands/sorted/geo_earth.h"

#include <math.h>

#include "store/commands/real.h"

/* Pi as the sum of two numbers, for extra precision. */
#define PI_HIGH 3.14159265358979323851L
#define PI_LOW (-5.01655761266833202355e-20L)

double earth_radians(double degrees)
{
    return degrees * (M_PI / 180.0);
}

double earth_degrees(double radians)
{
    return radians / (M_PI / 180.0);
}

/* `part` times pi, minus the angle. */
static long double pi_minus(unsigned level, long double part, long double angle)
{
    const long double high = real_subtract(level, part * real_round(level, PI_HIGH), angle);
    return real_add(level, high, part * real_round(level, PI_LOW));
}

/* Computes the sine of an angle up to pi / 2 by its Taylor series. */
static long double sine_short(unsigned level, long double angle)
{
    const long double square = real_multiply(level, angle, angle);
    long double sum = 1;
    for (int n = 28; n > 1; n -= 2) {
        sum = real_subtract(level, 1, real_divide(level, real_multiply(level, sum, square), n * (n + 1)));
    }
    return real_multiply(level, angle, sum);
}

static double sine(unsigned level, double angle)
{
    const long double size = fabsl((long double)angle);
    const long double value =
        sine_short(level, size > real_round(level, PI_HIGH) / 2 ? pi_minus(level, 1, size) : size);
    return (double)(angle < 0 ? -value : value);
}

double earth_cosine(unsigned level, double angle)
{
    const long double pi = real_round(level, PI_HIGH);
    long double size = fmodl(fabsl((long double)angle), 2 * pi);
    size = size > pi ? real_subtract(level, 2 * pi, size) : size;
    return (double)sine_short(level, pi_minus(level, 0.5L, size));
}

/* Computes the arcsine of a value from 0 to 0.5 by a series. */
static long double arcsine_short(unsigned level, long double sine)
{
    const long double square = real_multiply(level, sine, sine), negligible = real_round(level, 1e-21L);
    long double term = sine, sum = sine;
    for (int n = 1; n < 60 && term > real_multiply(level, sum, negligible); n++) {
        const int odd = 2 * n - 1;
        const long double factor = real_divide(level, real_multiply(level, square, odd * odd), 2 * n * (2 * n + 1));
        term = real_multiply(level, term, factor);
        sum = real_add(level, sum, term);
    }
    return sum;
}

static double arcsine(unsigned level, double sine)
{
    if (sine <= 0.5) {
        return (double)arcsine_short(level, sine);
    }
    const long double half = sine < 1 ? real_root(level, real_subtract(level, 1, sine) / 2) : 0;
    return (double)pi_minus(level, 0.5L, 2 * arcsine_short(level, half));
}

double earth_distance_north(double latitude_a, double latitude_b)
{
    return EARTH_RADIUS_M * fabs(earth_radians(latitude_b) - earth_radians(latitude_a));
}

double earth_distance(unsigned level, struct geo_point a, struct geo_point b)
{
    const double v = sine(level, (earth_radians(b.longitude) - earth_radians(a.longitude)) / 2);
    if (v == 0) {
        return earth_distance_north(a.latitude, b.latitude);
    }
    const double latitude_a = earth_radians(a.latitude), latitude_b = earth_radians(b.latitude);
    const double u = sine(level, (latitude_b - latitude_a) / 2);
    const double h = u * u + earth_cosine(level, latitude_a) * earth_cosine(level, latitude_b) * v * v;
    return 2.0 * EARTH_RADIUS_M * arcsine(level, sqrt(h));
}

void earth_sum_add(unsigned level, struct earth_sum *sum, struct geo_point point)
{
    const double longitude = earth_radians(point.longitude), latitude = earth_radians(point.latitude);
    const double across = earth_cosine(level, latitude);
    sum->x += across * earth_cosine(level, longitude);
    sum->y += across * sine(level, longitude);
    sum->z += sine(level, latitude);
}

/* As atan2. It takes the arcsine of the shorter side, since that of a value near 1 loses digits. */
static double angle_of(unsigned level, double y, double x)
{
    const double length = sqrt(x * x + y * y);
    if (length == 0) {
        return 0;
    }
    const double acute =
        fabs(y) <= fabs(x) ? arcsine(level, fabs(y) / length) : M_PI_2 - arcsine(level, fabs(x) / length);
    return copysign(x < 0 ? M_PI - acute : acute, y);
}

struct geo_point earth_sum_point(unsigned level, const struct earth_sum *sum)
{
    const double across = sqrt(sum->x * sum->x + sum->y * sum->y);
    return (struct geo_point){.longitude = earth_degrees(angle_of(level, sum->y, sum->x)),
                              .latitude = earth_degrees(angle_of(level, sum->z, across))};
}
